// Uses quorate as the store of Kubernetes: its API server writes, lists and watches while the cluster loses its leader,
// and continues on a snapshot restored as Kubernetes needs it.
//
// Runs: nightly, alone
// Needs: kube-apiserver, etcdctl
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.js'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.js'
import { etcdctl } from '../../support/etcdctl.js'
import { startSecureCluster } from '../../support/secure-cluster.js'
import { serverCommand } from '../../support/server.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { type ApiResponse, ApiServer, type Thing, type WatchEvent } from './api-server.js'

const MAPS = '/api/v1/namespaces/default/configmaps'
const COUNT = 40
/** Increase of the revision by the restore, so that earlier watches are below it. */
const BUMP = 1_000_000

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

  const [one] = cluster.running
  const directory = workbench.directory()
  const snapshot = join(directory, 'snapshot.db')
  const tls = ['--cacert', lab.path('ca.crt'), '--cert', lab.path('client.crt'), '--key', lab.path('client.key')]
  t.equal((await etcdctl(one!.clientUrl, [...tls, 'snapshot', 'save', snapshot])).code, 0)
  const { body: late } = await api.call('DELETE', `${MAPS}/${nameOf(0)}`)
  t.equal((await listInPages(api)).length, COUNT - 1)
  const { body: after } = await api.call('GET', MAPS)
  await api.stop()

  const dataDir = join(directory, 'restored')
  const [path, args] = serverCommand('quorate')
  const bump = [`--bump-revision=${BUMP}`, '--mark-compacted']
  const restore = workbench.spawn(path, [...args, 'snapshot', 'restore', snapshot, '--data-dir', dataDir, ...bump])
  t.equal((await restore.exited).code, 0, restore.stderr)
  const restored = await workbench.start('quorate', { dataDir })
  const second = await ApiServer.start(workbench, lab, [restored.url])
  t.same(await listInPages(second), expected, `${late.metadata.name ?? nameOf(0)} is back`)
  const { body: again } = await second.call('GET', MAPS)
  t.ok(Number(again.metadata.resourceVersion) > Number(after.metadata.resourceVersion), 'revisions only grow')
  const old: WatchEvent[] = []
  await second.watch(MAPS, after.metadata.resourceVersion, old)
  await waitFor('response to an old watch', () => old.length > 0)
  matches(t, old[0], { type: 'ERROR', object: { code: 410 } }, 'a watcher of the lost state has to list again')
})
