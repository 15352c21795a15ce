// `clock.advance` waits for the revocations that it has made due, if they can happen.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { startCluster, startEtcd } from '#src/index.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('the keys of expired leases are gone, and the others stay', async (t) => {
  const workbench = new Workbench(t)
  const starts = {
    'in memory': () => startEtcd(),
    'with a directory': () => startEtcd({ dataDir: workbench.directory() }),
    'in a cluster': () => startCluster(3),
    'in a cluster with directories': () => startCluster(3, { dataDir: workbench.directory() }),
  }
  for (const [where, start] of Object.entries(starts)) {
    const { client, clock, dump, close } = workbench.own(await start())
    await client.put('stays', '1', { ttl: 3600 })
    // A lease may end in the clock's first steps, between two scans, or in the final jump.
    for (const [ttl, ms] of [
      [5, 60_000],
      [5, 5_001],
      [60, 65_000],
    ] as const) {
      await Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`key/${i}`, '1', { ttl })))
      await clock.advance(ms)
      t.same(await dump(), { stays: '1' }, `${where}, ${ms} ms after a TTL of ${ttl} s`)
    }
    await close()
  }
})

t.test('a leader without a quorum is not waited for', async (t) => {
  const cluster = new Workbench(t).own(await startCluster(3, { electionTimeout: 5_000 }))
  await cluster.client.put('a', '1', { ttl: 60 })
  await cluster.clock.advance(57_000)
  const leader = await cluster.leader()
  leader.isolate()
  let isDone = false
  const advanced = cluster.clock.advance(3_000).then(() => (isDone = true))
  // The steps of the clock take 240 turns.
  for (let turn = 0; turn < 300; turn++) await nextTurn()
  t.ok(isDone)
  await advanced
})

t.test('a stalled disk is not waited for, but a slow one is', async (t) => {
  const etcd = new Workbench(t).own(await startEtcd())
  await etcd.client.put('a', '1', { ttl: 60 })
  etcd.faults.slowDisk(3_600_000)
  const advancesAtOnce = async (ms: number): Promise<boolean> => {
    let isDone = false
    const advanced = etcd.clock.advance(ms).then(() => (isDone = true))
    // The steps of the clock take at most 800 turns.
    for (let turn = 0; turn < 1000; turn++) await nextTurn()
    const wasDone = isDone
    await advanced
    return wasDone
  }
  t.ok(await advancesAtOnce(61_000))
  t.ok(await etcd.client.get('a', { serializable: true }))
  etcd.faults.slowDisk(0)
  t.ok(await advancesAtOnce(100), 'the delayed writes still stall the disk')
  await etcd.clock.advance(3_600_000)
  t.same(await etcd.dump(), {})

  await etcd.client.put('b', '1', { ttl: 60 })
  etcd.faults.slowDisk(50)
  await etcd.clock.advance(61_000)
  t.equal(await etcd.client.get('b', { serializable: true }), undefined)
})
