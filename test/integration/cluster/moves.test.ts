// Members whose listed peer URL is stale: their links, and how they update the list with --initial-cluster-state=auto.
import { cpSync } from 'node:fs'
import t from 'tap'
import type { EventHistoryBody, LinksBody } from '#src/server/index.js'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.js'
import type { Cluster, ClusterMember } from '../../support/cluster.js'
import type { RangeResponse } from '../../support/messages.js'
import { freePort } from '../../support/ports.js'
import { startSecureCluster } from '../../support/secure-cluster.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const LONG = { timeoutMs: 90_000, intervalMs: 200 }
const UPDATED = 'updated its peer URLs'
type Three = [ClusterMember, ClusterMember, ClusterMember]

t.setTimeout(5 * 60_000)
// Most of the time is spent waiting.
t.jobs = 2

const freeUrl = async (scheme = 'http'): Promise<string> => `${scheme}://127.0.0.1:${await freePort()}`
const at = (url: string): string[] => ['--listen-peer-urls', url, '--initial-advertise-peer-urls', url]

const pageOf = async ({ clientUrl }: ClusterMember): Promise<EventHistoryBody & LinksBody> =>
  (await (await fetch(`${clientUrl}/quorate/journal`)).json()) as EventHistoryBody & LinksBody

const listOf = async ({ client }: ClusterMember): Promise<string> => {
  type List = { members: { name: string; peerURLs: string[] }[] }
  const { members } = await client.call<List>('Cluster/MemberList', { linearizable: true })
  return members
    .map(({ name, peerURLs }) => `${name}=${peerURLs.join()}`)
    .sort()
    .join()
}

const updated = (members: readonly ClusterMember[]): Promise<unknown> =>
  waitFor('the updates', () => members.every(({ log }) => log.includes(`"${UPDATED}"`)), {
    ...LONG,
    detail: () => members.map(({ log }) => log.slice(-3000)).join('\n---\n'),
  })

const startAuto = async (workbench: Workbench, size: number): Promise<Cluster> => {
  const cluster = await workbench.makeCluster({ size })
  for (const member of cluster.members) member.launch({ initialCluster: cluster.initialCluster(), state: 'auto' })
  await Promise.all(cluster.members.map((member) => member.ready()))
  return cluster
}

t.test(
  'a member that no peer can dial follows, gets a snapshot and leads, with TLS',
  { skip: missingOpenssl },
  async (t) => {
    const workbench = new Workbench(t)
    const flags = ['--snapshot-count=10', '--snapshot-catchup-entries=5']
    const cluster = await startSecureCluster(workbench, workbench.own(new CertificateLab()), { size: 3, flags })
    const [m1, m2, m3] = cluster.members as Three
    await cluster.lead(m1)
    const [ID, stale] = [await m3.id(), await freeUrl('https')]
    await m3.terminate()
    await m1.client.call('Cluster/MemberUpdate', { ID, peerURLs: [stale] })
    const value = Buffer.alloc(100_000, 7)
    for (let i = 0; i < 40; i++) await m1.client.call('KV/Put', { key: Buffer.from(`k${i}`), value })
    // A restart empties the log in the leader's memory.
    for (const member of [m1, m2]) await member.terminate()
    for (const member of [m1, m2]) member.launch()
    await m3.start({ extra: ['--initial-advertise-peer-urls', stale] })
    await Promise.all([m1.ready(), m2.ready()])
    t.match(m1.log + m2.log, '"sent database snapshot"')

    await cluster.lead(m2)
    await m1.terminate()
    for (const [leader, follower] of [
      [m2, m3],
      [m3, m2],
    ] as const) {
      await cluster.lead(leader)
      const key = Buffer.from(leader.name)
      const lease = await follower.client.call<{ ID: string }>('Lease/LeaseGrant', { TTL: 60 })
      await follower.client.call('KV/Put', { key, lease: lease.ID })
      t.equal((await follower.client.call<RangeResponse>('KV/Range', { key })).kvs.length, 1)
      // Like a renewal, this is a query to the leader.
      t.match(await follower.client.call('Lease/LeaseTimeToLive', lease), { grantedTTL: '60' }, `${leader.name} leads`)
    }
    t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
  },
)

t.test('all members move at once, and two of them swap their addresses', async (t) => {
  const cluster = await startAuto(new Workbench(t), 3)
  const [m1, m2] = cluster.members as Three
  for (const member of cluster.members) await member.kill()
  const urls = [m2.peerUrl, m1.peerUrl, await freeUrl()]
  const initialCluster = urls.map((url, i) => `m${i + 1}=${url}`).join()
  for (const [i, member] of cluster.members.entries()) member.launch({ initialCluster, extra: at(urls[i]!) })
  await updated(cluster.members)
  t.equal(await listOf(m1), initialCluster)
  t.match((await pageOf(m1)).steps.at(-1), { step: UPDATED, fields: { 'old-peer-urls': m1.peerUrl } })
  const isDirect = async (member: ClusterMember): Promise<boolean> =>
    (await pageOf(member)).links!.every(({ works, detour, dialError }) => works && detour + dialError === '')
  for (const member of cluster.members) await waitFor(`direct links of ${member.name}`, () => isDirect(member), LONG)
})

t.test('the only member moves, with authentication on', async (t) => {
  const [member] = (await startAuto(new Workbench(t), 1)).members as Three
  await member.client.call('Auth/UserAdd', { name: 'root', password: 'pass' })
  await member.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await member.client.call('Auth/AuthEnable', {})
  await member.terminate()
  const url = await freeUrl()
  await member.start({ extra: at(url) })
  await updated([member])
  t.match(await (await fetch(`${url}/members`)).json(), [{ peerURLs: [url] }])
})

t.test('a copy of a data directory does not replace the original member', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await startAuto(workbench, 3)
  const [m1, m2, m3] = cluster.members as Three
  const list = await listOf(m1)
  const copy = await cluster.prepare()
  await m3.terminate()
  cpSync(m3.dataDir, copy.dataDir, { recursive: true })
  await m3.start()
  copy.launch({ state: 'auto', initialCluster: `${list.replace(m3.peerUrl, copy.peerUrl)}`, extra: ['--name=m3'] })
  await waitFor('the refusal of the copy', () => copy.log.includes('another process answered as this member'), LONG)

  await m3.terminate()
  const detours = (): number => copy.log.split('another process runs with its member ID').length
  const before = detours()
  await waitFor('a refused detour', () => detours() > before, LONG)
  await cluster.leader([m1, m2])
  await m1.client.call('KV/Put', { key: Buffer.from('k') })
  await m3.start()
  t.equal(await listOf(m3), list)
  t.notOk(copy.isReady)
})
