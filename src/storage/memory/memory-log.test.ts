import t from 'tap'
import { NO_MEMBER, clusterId, index, memberId, term } from '../../base/index.ts'
import { type LogEntry, WalFailed } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { MemoryDisk } from './memory-disk.ts'
import { MemoryLogs } from './memory-log.ts'

const entry = (at: number, entryTerm: number): LogEntry => ({
  type: 0,
  term: term(entryTerm),
  index: index(at),
  data: Buffer.of(at),
})

t.test('an installed snapshot replaces all entries, also later ones, and survives a restart', async (t) => {
  const logs = new MemoryLogs(new MemoryDisk(new HandClock()))
  const log = await logs.create({ memberId: memberId(1n), clusterId: clusterId(2n) })
  await log.append(
    undefined,
    [1, 2, 3, 4].map((at) => entry(at, 1)),
  )
  const confState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
  const snapshot = { index: index(2), term: term(2), confState, data: Buffer.of() }
  const hardState = { term: term(2), vote: NO_MEMBER, commit: index(2) }
  await log.install(snapshot, hardState, [])
  await log.close()
  await t.rejects(log.install(snapshot, hardState, []), WalFailed)

  const { log: again, recovered } = await logs.open()
  t.same(recovered, { memberId: 1n, clusterId: 2n, hardState, snapshot, entries: [] })
  await again.install({ ...snapshot, index: index(9) }, undefined, [entry(10, 2)])
  await again.append(undefined, [entry(11, 2)])
  t.same((await logs.open()).recovered.entries, [entry(10, 2), entry(11, 2)])
})

t.test('frees released entries unless they are kept, and tells the size of the rest', async (t) => {
  const logs = new MemoryLogs(new MemoryDisk(new HandClock()))
  const log = await logs.create({ memberId: memberId(1n), clusterId: clusterId(2n) })
  for (const at of [1, 2, 3, 4]) await log.append(undefined, [entry(at, 1)])
  const sizes = () => [0, 1, 2, 3, 4].map((at) => log.bytesAfter(index(at)))
  t.strictSame(sizes(), [804, 603, 402, 201, 0])
  log.keepAfter(index(1))
  await log.release(index(3))
  t.strictSame(sizes(), [undefined, 603, 402, 201, 0])
  log.keepAfter(undefined)
  await log.release(index(3))
  t.same([await log.read(index(3)), await log.read(index(4))], [[], [entry(4, 1)]])
})

t.test('a hard state alone does not overtake the entries before it', async (t) => {
  const logs = new MemoryLogs(new MemoryDisk(new HandClock()))
  const log = await logs.create({ memberId: memberId(1n), clusterId: clusterId(2n) })
  const hardState = { term: term(1), vote: NO_MEMBER, commit: index(0) }
  const settled: string[] = []
  await Promise.all([
    log.append(undefined, [entry(1, 1)]).then(() => settled.push('entries')),
    log.append(hardState, []).then(() => settled.push('hard state')),
  ])
  t.same(settled, ['entries', 'hard state'])
})
