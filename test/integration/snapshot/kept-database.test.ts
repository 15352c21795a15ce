// member/snap/db of a running member is current or absent.
import { copyFileSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { NO_INDEX } from '#src/base/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { salvageLog } from '#src/storage/index.ts'
import { matches } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const PATIENCE = { timeoutMs: HANG_MS, intervalMs: 50 }
const skip = missing('etcd 3.7')

const fileOf = ({ dataDir }: ClusterMember): string => join(dataDir, 'member/snap/db')

const put = async ({ client }: ClusterMember, count: number): Promise<void> => {
  for (let i = 0; i < count; i++) await client.call('KV/Put', { key: Buffer.from(`k${i}`), value: Buffer.from('v') })
}

const ageOf = async ({ clientUrl }: ClusterMember): Promise<string | undefined> =>
  /^quorate_etcd_database_age_seconds (.*)$/m.exec(await (await fetch(`${clientUrl}/metrics`)).text())?.[1]

/** Copies the file, as a backup job does, and returns the revision of the copy. */
const copiedRevision = async (workbench: Workbench, member: ClusterMember): Promise<number> => {
  const copy = join(workbench.directory(), 'copy.db')
  copyFileSync(fileOf(member), copy)
  const { stdout } = await quorateCommand(workbench, ['snapshot', 'status', copy, '-w', 'json'])
  return (JSON.parse(stdout) as { revision: number }).revision
}

t.test('the flag keeps the file current, and a start without it removes the file', async (t) => {
  const workbench = new Workbench(t)
  const member = (await workbench.makeCluster({ kind: 'quorate', size: 1 })).members[0]!
  await member.start({ extra: ['--quorate-etcd-database=200ms'] })
  for (const revision of [6, 11]) {
    await put(member, 5)
    await waitFor('refresh', async () => (await ageOf(member)) === '0', PATIENCE)
    t.equal(await copiedRevision(workbench, member), revision)
  }
  await member.terminate()
  await member.start({ extra: ['--quorate-etcd-database=1h'] })
  await put(member, 5)
  t.ok(Number(await ageOf(member)) > 0, 'the metric shows a file that is behind')
  await member.terminate()
  t.equal(await copiedRevision(workbench, member), 16, 'a stop brings it up to date')
  await member.start({ extra: [] })
  t.same([existsSync(fileOf(member)), await ageOf(member)], [false, '+Inf'])
  await member.terminate()
  t.notOk(existsSync(fileOf(member)))
})

t.test('after an import the file is kept until member/etcd is removed, or the flag is 0', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const flags = ['--snapshot-count=5']
  const member = (await workbench.startCluster({ kind: 'reference', version: '3.7', size: 1, flags })).members[0]!
  const isThere = (wanted: boolean): Promise<boolean> =>
    waitFor(wanted ? 'file' : 'removal', () => existsSync(fileOf(member)) === wanted, PATIENCE)
  await put(member, 10)
  await member.terminate()
  await member.start({ kind: 'quorate', extra: ['--quorate-etcd-database=0s'] })
  await member.terminate()
  t.notOk(existsSync(fileOf(member)), 'switched off')
  await member.start({ extra: [] })
  await isThere(true)
  await put(member, 20)
  await member.kill()
  await member.start({ kind: 'reference' })
  matches(t, await member.status(10_000), { header: { revision: '31' } }, 'etcd starts after SIGKILL')
  await member.terminate()
  await member.start({ kind: 'quorate' })
  t.ok(existsSync(fileOf(member)))
  rmSync(join(member.dataDir, 'member/etcd'), { recursive: true })
  await isThere(false)
  t.pass('removed while the member runs')
})

t.test('etcd, forced after a SIGKILL, keeps the last write of an idle member', { skip }, async (t) => {
  const member = (await new Workbench(t).makeCluster({ kind: 'quorate', size: 1 })).members[0]!
  // A refresh after the writes would save the commit index too. A new member refreshes when it learns the cluster's
  // version, and a restarted one has no reason to.
  await member.start({ extra: ['--quorate-etcd-database=1h'] })
  await waitFor('the version', async () => Boolean((await member.status(10_000))?.storageVersion), PATIENCE)
  await member.terminate()
  await member.start({ extra: ['--quorate-etcd-database=1h'] })
  await put(member, 5)
  const index = Number((await member.status(10_000))!.raftIndex)
  const [walDir, snapDir] = [join(member.dataDir, 'member/wal'), join(member.dataDir, 'member/snap')]
  const read = () => salvageLog(nodeFileSystem(), walDir, snapDir, NO_INDEX)
  await waitFor('the commit index on disk', async () => ((await read()).log?.hardState.commit ?? 0) >= index, PATIENCE)
  await member.kill()
  await member.start({ kind: 'reference', version: '3.7', extra: ['--force-new-cluster'] })
  matches(t, await member.client.call('KV/Range', { key: Buffer.from('k4') }), { count: '1' })
})

t.test('etcd starts after a member without a quorum was stopped', { skip }, async (t) => {
  const flags = ['--snapshot-count=5']
  const cluster = await new Workbench(t).startCluster({ kind: 'reference', version: '3.7', size: 2, flags })
  const [member, other] = cluster.members as [ClusterMember, ClusterMember]
  await put(member, 12)
  await waitFor('snapshot', () => member.log.includes('saved snapshot'), PATIENCE)
  await Promise.all([member.kill(), other.kill()])
  member.launch({ kind: 'quorate' })
  await waitFor('import', () => member.log.includes('imported the data of etcd'), PATIENCE)
  await waitFor('file', () => existsSync(fileOf(member)), PATIENCE)
  await member.terminate()
  await Promise.all([member.start({ kind: 'reference' }), other.start()])
  matches(t, await member.client.call('KV/Range', { key: Buffer.from('k11') }), { count: '1' })
})
