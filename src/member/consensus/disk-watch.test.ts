import t from 'tap'
import { DISK_TICK_MS, DiskWatch } from './disk-watch.ts'

function setUp() {
  const node = { role: 'follower', stable: 1, committed: 1 }
  const committer = { runningBatch: 0, isOverloaded: false }
  const seen = { seconds: 0, lines: [] as string[] }
  const log = (line: string) => seen.lines.push(line)
  const watch = new DiskWatch({
    node: node as never,
    committer: () => committer,
    leaderCommit: () => node.committed,
    logger: { info: log, warn: log },
    metrics: { gauge: () => ({ set: (seconds: number) => (seen.seconds = seconds) }) as never },
  })
  const pass = (ms: number): DiskWatch => {
    for (let passed = 0; passed < ms; passed += DISK_TICK_MS) watch.tick()
    return watch
  }
  return { node, committer, seen, watch, pass }
}

t.test('reports the age of the oldest write, and is not behind while nobody commits', async (t) => {
  const { seen, watch, pass } = setUp()
  watch.onLogWrite()
  t.equal(pass(5000).stall, undefined)
  t.equal(pass(100).stall, 'disk stalled: a write to the log has been unfinished for 5 s')
  pass(59_000).onLogWrite()
  t.notOk(pass(1000).isBehind)
  t.same(seen, { seconds: 65, lines: ['the disk has stalled', 'the disk has stalled'] })
  watch.onLogWritten()
  t.same([pass(200).stall, seen.seconds, seen.lines.slice(2)], [undefined, 1.1, ['the disk completes writes again']])
})

t.test('is behind after a second without a committed entry, and until it stores one in time', async (t) => {
  const { node, watch, pass } = setUp()
  watch.onLogWrite()
  node.committed = 2
  t.same([pass(1000).isBehind, pass(100).isBehind], [false, true])
  Object.assign(node, { stable: 2, committed: 3 })
  t.ok(pass(500).isBehind)
  Object.assign(node, { stable: 3, committed: 4 })
  t.notOk(pass(100).isBehind)
  watch.onLogWritten()
  t.notOk(pass(5000).isBehind, 'a snapshot that is being installed is no write')
})

t.test('a long batch of the store counts once writers wait for it', async (t) => {
  const { node, committer, seen, pass } = setUp()
  committer.runningBatch = 1
  t.same([pass(6100).stall, seen.seconds], [undefined, 6])
  committer.isOverloaded = true
  t.match(pass(500).stall, /the store has been unfinished for 6 s/)
  node.committed++
  t.notOk(pass(1000).isBehind, "the leader's store may be full too")
  node.committed++
  t.ok(pass(100).isBehind)
  node.role = 'leader'
  t.notOk(pass(100).isBehind)
  committer.runningBatch = 2
  t.same([pass(100).stall, seen.seconds], [undefined, 0])
})
