import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { raftpb } from '../../proto/index.ts'
import { CatchUp, type CatchUpOptions } from './catch-up.ts'

const { MsgApp, MsgHeartbeat } = raftpb.MessageType

function setUp(size = 3) {
  let nowMs = 0
  const node = { role: 'follower', term: 2, lastIndex: 10, committed: 10, applied: 10 }
  const store = { allocatedBytes: 0, compactRevision: 1, isCompacting: false }
  const steps: string[] = []
  const space = { hasHeadroom: true, shortenLog: async () => steps.push('shorten') }
  const catchUp = new CatchUp({
    node,
    store,
    membership: { size },
    space: () => space,
    awayMs: 1000,
    quotaBytes: 100,
    requestBytesMax: 10,
    clock: { monotonicMs: () => nowMs },
    logger: { info: () => undefined },
    reclaim: async () => steps.push('reclaim'),
    onRoom: () => steps.push('go on'),
  } as unknown as CatchUpOptions)
  /** Delivers an append without entries, or a heartbeat. Returns whether the member then catches up. */
  const hear = (afterMs: number, commit?: number, term = 2): boolean => {
    nowMs += afterMs
    const type = commit === undefined ? MsgHeartbeat : MsgApp
    catchUp.hear(Object.assign(new raftpb.Message(), { type, term, index: node.lastIndex, commit }))
    catchUp.tick()
    return catchUp.isActive
  }
  const apply = (index: number): boolean => {
    Object.assign(node, { lastIndex: index, committed: index, applied: index })
    catchUp.tick()
    return catchUp.isActive
  }
  return { catchUp, node, store, space, steps, hear, apply, wait: (ms: number) => (nowMs += ms) }
}

t.test('a start catches up until it has applied what its leader has committed', async (t) => {
  const { hear, apply } = setUp()
  t.same(
    [hear(0), hear(0, 10, 1), hear(0, 20), hear(0, 30), apply(29), apply(30)],
    [true, true, true, true, true, false],
  )
  t.notOk(setUp(1).catchUp.isActive, 'unless it is alone')
  const elected = setUp()
  elected.node.role = 'leader'
  t.notOk(elected.apply(11), 'or leads')
})

t.test('a follower catches up only once it has lagged for long', async (t) => {
  const { hear } = setUp()
  t.same([hear(0, 10), hear(900), hear(900, 20), hear(50), hear(100, 20)], [false, false, false, false, true])
})

t.test('after a silence, old messages do not end the catch-up', async (t) => {
  const { hear, apply } = setUp()
  t.same([hear(0, 10), hear(1001, 10), hear(500, 20), hear(600), apply(20)], [false, true, true, true, false])
})

t.test('defragments only where a replayed compaction has left no room', async (t) => {
  for (const [compactRevision, allocatedBytes, hasHeadroom, expected] of [
    [2, 80, true, ['reclaim']],
    [2, 79, true, []],
    [1, 80, false, []],
    [2, 80, false, ['shorten', 'reclaim', 'go on']],
  ] as const) {
    const { catchUp, store, space, steps, hear, apply } = setUp()
    hear(0, 20)
    Object.assign(store, { compactRevision, allocatedBytes })
    space.hasHeadroom = hasHeadroom
    hear(0, 30)
    apply(30)
    catchUp.tick()
    t.equal(catchUp.waivesQuota, expected.length > 0)
    await setImmediate()
    t.same([steps, catchUp.waivesQuota], [expected, false])
  }
})

t.test('compactions after the replay do not prolong it', async (t) => {
  const { catchUp, store, space, steps, hear, apply } = setUp()
  hear(0, 20)
  Object.defineProperty(store, 'compactRevision', { get: () => 2 + Math.min(9, steps.length) })
  space.hasHeadroom = false
  apply(20)
  await setImmediate()
  t.same([steps, catchUp.isActive], [['shorten', 'reclaim', 'go on'], false])
})

t.test('a follower does not lag while each append brings all that is committed', async (t) => {
  const { catchUp, hear, apply, wait } = setUp()
  hear(0, 10)
  for (let index = 10; index < 14; index++) {
    const append = { type: MsgApp, term: 2, index, commit: index + 1, entries: [new raftpb.Entry()] }
    wait(600)
    catchUp.hear(Object.assign(new raftpb.Message(), append))
    t.notOk(catchUp.isActive)
    apply(index + 1)
  }
})
