// Uses quorate as the store of Kubernetes: its API server writes, lists and watches while the cluster loses its leader,
// and keeps running while the cluster is restored, or forced from a stale member.
//
// Runs: release, alone
// Needs: kube-apiserver
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { type ApiResponse, ApiServer, type Thing, type WatchEvent } from './api-server.ts'

const MAPS = '/api/v1/namespaces/default/configmaps'
const COUNT = 40
const TOKEN = 'unchanged'

const nameOf = (i: number): string => `map-${String(i).padStart(2, '0')}`

/** Retries when the outcome is unknown: the object may exist then. */
const create = async (api: ApiServer, name: string): Promise<void> => {
  let last: ApiResponse<Thing> | undefined
  await waitFor(
    `object ${name}`,
    async () => {
      last = await api.call('POST', MAPS, { metadata: { name, labels: { made: 'here' } }, data: { name } })
      return last.code === 201 || last.code === 409
    },
    { timeoutMs: 30_000, detail: () => JSON.stringify(last) },
  )
}

const listInPages = async (api: ApiServer): Promise<string[]> => {
  const names: string[] = []
  let token = ''
  do {
    const path = `${MAPS}?labelSelector=made%3Dhere&limit=7&continue=${token}`
    const { code, body } = await api.call<Thing & { items: Thing[] }>('GET', path)
    if (code !== 200) throw new Error(`${code} ${JSON.stringify(body)}`)
    names.push(...body.items.map(({ metadata }) => metadata.name))
    token = body.metadata.continue ?? ''
  } while (token !== '')
  return names
}

t.test('runs the API server of Kubernetes on a cluster', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const cluster = await startSecureCluster(workbench, lab, { size: 3 })
  const api = await ApiServer.start(
    workbench,
    lab,
    cluster.members.map(({ clientUrl }) => clientUrl),
  )

  const { body: list } = await api.call('GET', MAPS)
  const seen: WatchEvent[] = []
  await api.watch(MAPS, list.metadata.resourceVersion, seen)
  const expected = Array.from({ length: COUNT }, (_, i) => nameOf(i))
  for (const name of expected.slice(0, COUNT / 2)) await create(api, name)
  const leader = await cluster.leader()
  await leader.kill()
  for (const name of expected.slice(COUNT / 2)) await create(api, name)
  t.same(await listInPages(api), expected, 'everything is listed, page by page')
  const added = () => seen.filter(({ object }) => object.metadata.name.startsWith('map-'))
  await waitFor('events', () => added().length >= COUNT)
  t.same(
    added().map(({ type, object }) => `${type} ${object.metadata.name}`),
    expected.map((name) => `ADDED ${name}`),
    'the watch saw each once, in order',
  )
})

const listed = async (api: ApiServer, query: string): Promise<string> => {
  const { body } = await api.call<{ items?: Thing[] }>('GET', `${MAPS}?labelSelector=made%3Dhere${query}`)
  return (body.items ?? []).map(({ metadata }) => metadata.name).join()
}

for (const recovery of ['snapshot restore', '--force-new-cluster']) {
  t.test(`a running API server drops what ${recovery} has lost`, { skip: missingOpenssl }, async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.certificate('ca', 'server', { names: 'IP:127.0.0.1' })
    const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, token: TOKEN })
    const first = cluster.members[0]!
    const urls = cluster.members.map(({ clientUrl }) => clientUrl)
    const api = await ApiServer.start(workbench, lab, urls)
    await create(api, 'kept')
    const snapshot = join(workbench.directory(), 'snapshot.db')
    // A linearizable read lets the member catch up.
    await first.client.call('KV/Range', { key: Buffer.from('k') })
    matches(t, await quorateCommand(workbench, ['snapshot', 'save', snapshot, `--endpoints=${first.endpoint}`]), {
      code: 0,
    })
    await first.terminate()
    for (let i = 0; i < COUNT; i++) await create(api, nameOf(i))
    const { body: lost } = await api.call('GET', MAPS)
    await Promise.all(cluster.running.map((member) => member.kill()))

    if (recovery === 'snapshot restore') {
      first.wipe()
      const { name, dataDir, peerUrl } = first
      const flags = [`--name=${name}`, `--data-dir=${dataDir}`, `--initial-advertise-peer-urls=${peerUrl}`]
      const initial = [`--initial-cluster=${name}=${peerUrl}`, `--initial-cluster-token=${TOKEN}`]
      matches(t, await quorateCommand(workbench, ['snapshot', 'restore', snapshot, ...flags, ...initial]), { code: 0 })
    }
    await first.start({ extra: recovery === 'snapshot restore' ? [] : [recovery] })
    await create(api, 'new')
    // With this resource version, the API server answers from its cache.
    let cached = ''
    await waitFor('the cache', async () => (cached = await listed(api, '&resourceVersion=0')) === 'kept,new', {
      detail: () => cached,
    })
    t.equal(await listed(api, ''), 'kept,new')
    const { body: again } = await api.call('GET', MAPS)
    t.ok(Number(again.metadata.resourceVersion) > Number(lost.metadata.resourceVersion), 'revisions only grow')
    const old: WatchEvent[] = []
    await api.watch(MAPS, lost.metadata.resourceVersion, old)
    await waitFor('response to an old watch', () => old.length > 0)
    matches(t, old[0], { type: 'ERROR', object: { code: 410 } }, 'a watcher of the lost state has to list again')
  })
}
