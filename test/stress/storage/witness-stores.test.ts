// What real S3 servers do with the conditional writes of the witness.

import t from 'tap'
import { matches } from '#support/match.ts'
import { acceptedConditions } from '../../integration/witness/conditions.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { ObjectStorage, storageEnvironment } from '../../support/object-storage.ts'
import { missing } from '../../support/repository.ts'
import { waitForLog } from '../../support/wait.ts'
import { WITNESS_FLAG, waitForWitness, waitProtected, warningsOfWitness, witnessOf } from '../../support/witness.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('MinIO honours conditions, except on a missing object', { skip: missing('minio') }, async (t) => {
  t.same(await acceptedConditions(t, ObjectStorage.startMinio), ['a tag for a missing object'])
})

const FIT = [
  ['MinIO', 'minio', ObjectStorage.startMinio],
  ['Ceph', 'ceph-programs', ObjectStorage.startCeph],
  ['SeaweedFS 4.18', 'weed', ObjectStorage.startSeaweedFs],
] as const

for (const [name, tool, start] of FIT) {
  t.test(`a pair uses ${name} without a proxy between`, { skip: missing(tool) }, async (t) => {
    const workbench = new Workbench(t)
    const env = storageEnvironment((await start(workbench)).directUrl, workbench.directory())
    // On a busy machine, the victim would claim for a moment of silence just before it is killed.
    const flags = [...STEADY_LEADER, WITNESS_FLAG]
    const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags, env })
    for (const [victim, survivor] of [cluster.members, cluster.members.toReversed()]) {
      await waitProtected(cluster.members)
      await victim!.kill()
      await waitForWitness(survivor!, ({ state }) => state === 'alone')
      t.ok(await survivor!.client.call('KV/Put', { key: Buffer.from('k') }))
      await victim!.start()
    }
  })
}

t.test('a pair refuses SeaweedFS 4.09, and never reports protection', { skip: missing('weed-4.09') }, async (t) => {
  const workbench = new Workbench(t)
  const { directUrl } = await ObjectStorage.startSeaweedFs(workbench, 'weed-4.09')
  const env = storageEnvironment(directUrl, workbench.directory())
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags: [WITNESS_FLAG], env })
  for (const member of cluster.members) await waitForWitness(member, ({ text }) => text.includes('both succeed'))
  for (const { log } of cluster.members) t.notMatch(log, /the witness protects this member/)
})

t.test('rclone ignores every condition', { skip: missing('rclone') }, async (t) => {
  const all = ['an old tag', 'a tag for a missing object', 'no tag for an existing object']
  t.same(await acceptedConditions(t, ObjectStorage.startRclone), all)
})

t.test('a pair recognises rclone, says so once, and does not use it', { skip: missing('rclone') }, async (t) => {
  const workbench = new Workbench(t)
  const storage = await ObjectStorage.startRclone(workbench)
  const env = storage.environment(workbench.directory())
  const flags = [...STEADY_LEADER, WITNESS_FLAG]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags, env })
  const cause = /ignores the conditions of writes/
  for (const member of cluster.members) await waitForLog(member, cause)
  for (const member of cluster.members) {
    await member.client.call('KV/Put', { key: Buffer.from(member.name) })
    matches(t, await witnessOf(member), { state: 'unprotected', text: cause })
    t.equal(warningsOfWitness(member).filter((text) => cause.test(text)).length, 1)
  }

  const leader = await cluster.leader()
  await cluster.members.find((member) => member !== leader)!.kill()
  await cluster.leaderless([leader])
  t.notMatch(leader.log, /claimed the witness/)
  t.notMatch(storage.requests.join('\n'), /^PUT \S*\/witness\b/m, 'the record is not written')
})
