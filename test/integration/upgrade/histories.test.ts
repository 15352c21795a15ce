// Two of three members start on empty directories, as when their volumes are not mounted, and the third returns with
// the data: of this build, of the last release, or of etcd, which knows no names of histories.
// test/sim/histories.test.ts has the rest.
//
// Needs: etcd 3.7
import { renameSync } from 'node:fs'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import type { Cluster, ClusterMember, StartFlags } from '../../support/cluster.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { buildRelease, cannotBuild } from './build-release.ts'
import { LAST_RELEASE } from './releases.ts'

const TODAY: StartFlags = { kind: 'quorate', mainPath: undefined }
const STAYS_DOWN = /different origins: this cluster began empty in the place of another one/

const put = (member: ClusterMember, key: string): Promise<unknown> =>
  waitFor(`a put at ${member.name}`, async () => (await member.client.attempt('KV/Put', { key: Buffer.from(key) })).ok)

const keysAt = ({ client, name }: ClusterMember): Promise<string[]> =>
  waitFor(`the keys of ${name}`, async () => {
    const all = { key: Buffer.from([0]), range_end: Buffer.from([0]) }
    const read = await client.attempt<RangeResponse>('KV/Range', all)
    return read.ok && read.value.kvs.map(({ key }) => key.toString())
  })

/** Begins a cluster with `began`, and then a second one with this build on the first `count` members. */
async function beginTwice(workbench: Workbench, began: StartFlags, count: number): Promise<Cluster> {
  const mainPaths = [began.mainPath, began.mainPath, began.mainPath]
  const cluster = await workbench.startCluster({ kind: began.kind ?? 'quorate', size: 3, mainPaths })
  const { members } = cluster
  await put(members[0]!, 'old')
  for (const member of members) await keysAt(member)
  await Promise.all(members.map((member) => member.terminate()))
  const emptied = members.slice(0, count)
  for (const { dataDir } of emptied) renameSync(dataDir, `${dataDir}.unmounted`)
  await Promise.all(emptied.map((member) => member.start(TODAY)))
  await put(members[0]!, 'new')
  return cluster
}

async function remount(member: ClusterMember): Promise<void> {
  if (member.running) await member.terminate()
  renameSync(member.dataDir, `${member.dataDir}.new`)
  renameSync(`${member.dataDir}.unmounted`, member.dataDir)
  member.launch()
}

async function staysDown(t: Test, began: StartFlags, returns: StartFlags): Promise<void> {
  const { members } = await beginTwice(new Workbench(t), began, 2)
  const emptied = members.slice(0, 2)
  members[2]!.launch(returns)
  const down = await waitFor('an exit', () => emptied.find(({ running }) => !running))
  matches(t, down.log, STAYS_DOWN)
  down.launch()
  t.equal((await down.exited).code, 1)
  matches(t, down.log, STAYS_DOWN, 'the next start is refused')
  for (const member of emptied) await remount(member)
  for (const member of members) t.same(await keysAt(member), ['old'], member.name)
}

const skip = cannotBuild(LAST_RELEASE)
// The build blocks this process, so a test that ran beside it could miss its deadline.
const mainPath = skip === false ? buildRelease(LAST_RELEASE, new Workbench(t).directory()) : undefined

t.jobs = 2
t.test('the new cluster stays down beside this build', (t) => staysDown(t, TODAY, TODAY))
t.test('beside etcd', (t) => staysDown(t, { kind: 'reference' }, {}))
t.test("beside etcd's data", (t) => staysDown(t, { kind: 'reference' }, TODAY))
t.test(`beside ${LAST_RELEASE}`, { skip }, (t) => staysDown(t, { mainPath }, {}))

t.test('a cluster that was recreated refuses old disks, and runs on', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await beginTwice(workbench, TODAY, 3)
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const status = () => quorateCommand(workbench, ['status', `--endpoints=${first.endpoint}`])
  const forgotten = await cluster.prepare()
  renameSync(`${second.dataDir}.unmounted`, forgotten.dataDir)
  forgotten.launch({ withoutInitial: true })
  await waitForLog(first, /refused a member whose data has a different origin/)
  await waitFor('a healthy status beside a forgotten machine', async () => (await status()).code === 0)
  await forgotten.kill()

  await remount(third)
  const conflict = /different origins: m\d began empty on 20\S+ \(history \w{16}\), but m\d began/
  await waitFor('the conflict in the status', async () => conflict.test((await status()).stderr))
  t.same(await keysAt(second), ['new'])
  t.notOk(third.isReady)
})
