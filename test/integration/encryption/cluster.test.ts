// Encrypted members beside plain ones and etcd.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches, rejects } from '#support/match.ts'
import { waitForLog } from '../../support/wait.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { filesIn, keysFlag, plainFiles, stampOf, addSecretUsers, secretLedger } from './secrets.ts'

const flags = ['--snapshot-count=50', '--snapshot-catchup-entries=10']

t.test('a wrong key is refused, while corruption is healed', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 3, flags: [...STEADY_LEADER, ...flags] })
  const [plain, other, member] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const [secrets, directory] = [secretLedger(), workbench.directory()]
  const extra = [keysFlag(directory, 'a')]
  for (const one of cluster.members) one.useFlags({ initialCluster: cluster.initialCluster() })
  await Promise.all([
    plain.start(),
    other.start({ extra: [keysFlag(workbench.directory(), 'b')] }),
    member.start({ extra }),
  ])
  await cluster.lead(other)
  await addSecretUsers(member)
  await member.kill()
  await secrets.write(other, 200)

  const stamp = stampOf(member.dataDir)
  for (const [wrong, message] of [
    [[], /start this member with --quorate-encryption-keys/],
    [[keysFlag(workbench.directory(), 'b')], /which is not in the key file/],
    [[`--quorate-encryption-keys=${directory}/none`], /key file: .*no such file/],
  ] as const) {
    await rejects(t, member.start({ extra: wrong }), message)
    matches(t, [member.log, await member.exited], [/missing or wrong encryption key/, { code: 1 }])
    t.same(stampOf(member.dataDir), stamp, 'nothing is written')
  }

  const segment = join(
    member.dataDir,
    filesIn(member.dataDir).find((name) => name.endsWith('.wal'))!,
  )
  writeFileSync(segment, readFileSync(segment).fill('damage', 200, 220))
  await member.start({ extra })
  await waitForLog(member, 'rebuilt this member from the others')
  t.match(member.log, /applied snapshot/)
  t.same(await secrets.lostOn(member), [])
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1)
  await Promise.all(cluster.members.map((one) => one.kill()))
  t.same(
    cluster.members.map(({ dataDir }) => plainFiles(dataDir).length > 0),
    [true, false, false],
  )
})

t.test('an encrypted member catches up from an etcd snapshot', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ size: 1, kind: 'reference', flags })
  const [etcd, secrets] = [cluster.members[0]!, secretLedger()]
  await secrets.write(etcd, 200)
  const member = await cluster.add(etcd, [etcd])
  await member.start({ kind: 'quorate', extra: [keysFlag(workbench.directory(), 'a')] })
  await waitForLog(member, 'applied snapshot')
  t.same(await secrets.lostOn(member), [])
  await member.terminate()
  t.same(plainFiles(member.dataDir), [])
})
