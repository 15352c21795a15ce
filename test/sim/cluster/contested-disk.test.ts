// A member whose disk another program keeps filling for a while.
//
// Runs: quick, computing
import t from 'tap'
import type { MeasuredDiskSpace } from '#src/member/space-guard.ts'
import { SimCluster } from './cluster.ts'

t.test('a defragmentation repeats the snapshot that was skipped', async (t) => {
  let [isContested, attempts] = [true, 0]
  const disk: MeasuredDiskSpace = {
    unitBytes: 50_000,
    isLogTight: false,
    logWrittenUnits: 0,
    storeWrittenBytes: 0,
    noteUnflushed: () => undefined,
    roomBytes: () => 1e9,
    reserveTombstones: () => undefined,
    shortage: () => ({ path: '', 'free-bytes': 0, 'reserve-bytes': 0, 'needed-bytes': 0 }),
    isContested: async () => ++attempts > 0 && isContested,
    measure: async () => undefined,
    refill: async () => undefined,
  }
  const cluster = new SimCluster({ parts: { disk } })
  const { member } = (await cluster.boot('a'))[0]!
  await cluster.drive(member.snapshotLog())
  t.equal(attempts, 1)
  isContested = false
  await cluster.drive(member.defragment())
  t.equal(attempts, 2)
  await cluster.drive(member.snapshotLog())
  t.equal(attempts, 2, 'it was saved')
})
