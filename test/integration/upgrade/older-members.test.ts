// Members of a release that the current build refuses: the refusal, and the remedy that it prints.
import t, { type Test } from 'tap'
import { OLDEST_PEER_RELEASE } from '#src/net/peer/release.ts'
import { matches } from '#support/match.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import type { LeaseGrantResponse, RangeResponse } from '../../support/messages.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { buildRelease, cannotBuild } from './build-release.ts'
import { REFUSED_RELEASE } from './releases.ts'

const REMEDY = `needs ${OLDEST_PEER_RELEASE} or later on all members: stop the older members, and start them with`
const REFUSAL = new RegExp(`refused a member of an older release.*${REMEDY}`)
/** Value of `mainPath`. */
const TODAY = undefined

type Trio = [ClusterMember, ClusterMember, ClusterMember]
interface Status {
  readonly members: readonly {
    readonly name: string
    readonly problems?: readonly { readonly name: string; readonly text: string }[]
    readonly waits: readonly { readonly why: string }[]
  }[]
}

const put = ({ client }: ClusterMember, key: string, more = {}): Promise<unknown> =>
  client.call('KV/Put', { key: Buffer.from(key), value: Buffer.from('v'), ...more })

const keysAt = async ({ client }: ClusterMember): Promise<string[]> => {
  const all = { key: Buffer.from([0]), range_end: Buffer.from([0]) }
  return (await client.call<RangeResponse>('KV/Range', all)).kvs.map(({ key }) => key.toString())
}

const statusAt = (workbench: Workbench, { endpoint }: ClusterMember, ...more: string[]) =>
  quorateCommand(workbench, ['status', `--endpoints=${endpoint}`, ...more])

/** Returns the text of `quorate status` on one line, since it wraps long ones. */
const statusText = async (workbench: Workbench, member: ClusterMember): Promise<string> =>
  (await statusAt(workbench, member)).stdout.replace(/\s+/g, ' ')

/** Does what the refusal says. */
const upgrade = async (members: readonly ClusterMember[]): Promise<void> => {
  await Promise.all(members.map((member) => member.terminate()))
  await Promise.all(members.map((member) => member.start({ mainPath: TODAY })))
}

const isWhole = async (t: Test, workbench: Workbench, cluster: Cluster, keys: readonly string[]): Promise<void> => {
  for (const member of cluster.members) {
    await member.ready()
    t.same(await keysAt(member), keys, member.name)
  }
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'equal hashes')
  const { stdout } = await waitFor('a healthy status', async () => {
    const status = await statusAt(workbench, cluster.members[0]!, '-w', 'json')
    return status.code === 0 && status
  })
  t.notMatch(stdout, /older|too old/)
}

const oneOldAmongNew = async (t: Test, old: string): Promise<void> => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths: [old, old, old] })
  const [m1, m2, m3] = cluster.members as Trio
  await put(m1, 'before')
  await upgrade([m1, m2])
  await put(m1, 'meanwhile')
  await waitForLog(m1, REFUSAL)
  await waitForLog(m2, REFUSAL)
  await waitForLog(m3, REMEDY)
  const status = await statusAt(workbench, m1, '-w', 'json')
  t.equal(status.code, 1)
  const { problems, waits } = (JSON.parse(status.stdout) as Status).members.find(({ name }) => name === 'm1')!
  matches(t, problems, [
    { name: 'older-member', text: /^m3 runs a release that is too old; stop it, and start it with quorate \d/ },
  ])
  t.notMatch(JSON.stringify(waits), /too old/, 'a member that serves does not wait')
  t.match(await statusText(workbench, m1), /Problems .*m1, m2: m3 runs a release that is too old/)
  const stale = await m3.client.call<RangeResponse>('KV/Range', { key: Buffer.from('meanwhile'), serializable: true })
  t.same(stale.kvs, [], 'the old member gets no entries')

  await upgrade([m3])
  await isWhole(t, workbench, cluster, ['before', 'meanwhile'])
}

const oneNewAmongOld = async (t: Test, old: string): Promise<void> => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths: [old, old, old] })
  const [m1, m2, m3] = cluster.members as Trio
  await cluster.lead(m1)
  await m3.terminate()
  m3.launch({ mainPath: TODAY })
  await waitForLog(m3, /"waiting".*m1 and m2 run a release that is too old/)
  await Promise.all([waitForLog(m3, REFUSAL), waitForLog(m1, REMEDY), waitForLog(m2, REMEDY)])
  await put(m1, 'meanwhile')
  t.match(
    await statusText(workbench, m3),
    /Waiting .*m1 and m2 run a release that is too old; stop them, and start them with/,
  )
  t.notOk(m3.isReady)

  await upgrade([m1, m2])
  await isWhole(t, workbench, cluster, ['meanwhile'])
}

/** A member without data joins two members of the other build. */
const join = async (t: Test, running: string | undefined, joining: string | undefined): Promise<void> => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, mainPaths: [running, running] })
  const voters = [...cluster.members]
  const joiner = await cluster.prepare()
  joiner.launch({ mainPath: joining, state: 'join', initialCluster: cluster.initialCluster() })
  const [current, older] = joining === TODAY ? [[joiner], voters] : [voters, [joiner]]
  await waitForLog(current[0]!, REFUSAL)
  await waitForLog(older[0]!, REMEDY)
  t.match(await statusText(workbench, current[0]!), /a release that is too old; stop/)
  // The joiner is only a learner, so the others keep their quorum.
  await put(voters[0]!, 'meanwhile')
  t.notOk(joiner.isReady)

  await upgrade(older)
  await waitFor('the promotion', async () => (await joiner.status())?.isLearner === false)
  await isWhole(t, workbench, cluster, ['meanwhile'])
}

const stoppedWhole = async (t: Test, old: string): Promise<void> => {
  const workbench = new Workbench(t)
  const flags = ['--bcrypt-cost=4', '--snapshot-count=20', '--experimental-snapshot-catchup-entries=5']
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths: [old, old, old], flags })
  const [m1, m2, m3] = cluster.members as Trio
  await cluster.lead(m1)
  // The members stop in different states: m3 needs a snapshot, and the others must replay their logs.
  await m3.terminate()
  const keys = Array.from({ length: 60 }, (_, i) => `key/${100 + i}`)
  for (const key of keys) await put(m1, key)
  await m1.client.call('KV/Compact', { revision: 30 })
  const { ID } = await m1.client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: 600 })
  await put(m1, 'leased', { lease: ID })
  await m1.client.call('Auth/UserAdd', { name: 'root', password: 'pass' })
  await m1.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  const [before] = await cluster.hashes([m1, m2])
  await Promise.all([m1.kill(), m2.kill()])

  await Promise.all(cluster.members.map((member) => member.start({ mainPath: TODAY })))
  await isWhole(t, workbench, cluster, [...keys, 'leased'])
  matches(t, (await cluster.hashes())[2], { hash: before!.hash, compact_revision: '30' })
  for (const { log } of cluster.members) t.notMatch(log, REFUSAL)
  await m3.client.call('Lease/LeaseRevoke', { ID })
  t.same(await keysAt(m2), keys, 'the lease has kept its key')
  await m3.client.call('Auth/AuthEnable', {})
  matches(t, await m2.client.attempt('Auth/Authenticate', { name: 'root', password: 'pass' }), { ok: true })
}

t.test(`members of ${REFUSED_RELEASE} and the current build`, { skip: cannotBuild(REFUSED_RELEASE) }, async (t) => {
  const old = buildRelease(REFUSED_RELEASE, new Workbench(t).directory())
  // These mostly wait.
  t.jobs = 2
  t.test('one old member among new ones is refused until it is upgraded', (t) => oneOldAmongNew(t, old))
  t.test('one new member among old ones says what it waits for', (t) => oneNewAmongOld(t, old))
  t.test('an old member that joins stays a learner until it is upgraded', (t) => join(t, TODAY, old))
  t.test('a new member that joins old ones stays a learner until they are upgraded', (t) => join(t, old, TODAY))
  t.test('a cluster that is stopped and upgraded whole keeps its data', (t) => stoppedWhole(t, old))
})
