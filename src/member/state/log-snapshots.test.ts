import t from 'tap'
import { NO_MEMBER, type MemberId, index, term } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { CommitFailed } from './backend-committer.ts'
import { LogRetention } from '../consensus/log-retention.ts'
import { LogSnapshots } from './log-snapshots.ts'
import { MemoryLog } from '#support/member.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const conf = (...voters: bigint[]) => ({
  voters: voters as MemberId[],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
})

const setup = (everyEntries = 10, lastIndex = 0) => {
  const log = new MemoryLog()
  const state = { applied: 0, voters: [1n], spareBytes: Infinity, isContested: false, syncCode: '' }
  const storedLog = { keep: (): unknown => undefined }
  const commits: { done: () => void; fail: (error: Error) => void }[] = []
  const fatal: Error[] = []
  const snapshotter = new LogSnapshots({
    self: NO_MEMBER,
    log,
    committer: {
      commit: () => {
        log.calls.push(`commit ${state.applied}`)
        return new Promise<void>((done, fail) => commits.push({ done, fail }))
      },
    },
    backend: {
      sync: async () => {
        if (state.syncCode !== '') throw Object.assign(new Error('no sync'), { code: state.syncCode })
        log.calls.push('sync')
      },
    },
    isSpaceContested: () => (state.isContested ? Promise.resolve(true) : undefined),
    describe: () => ({
      index: index(state.applied),
      term: term(3),
      confState: conf(...state.voters),
      data: Buffer.from(`members ${state.voters}`),
    }),
    policy: { everyEntries, everyBytes: 1000 },
    spareBytes: () => state.spareBytes,
    logger: silentLogger,
    lastIndex: index(lastIndex),
    storedLog,
    onFatal: (error) => fatal.push(error),
  })
  const apply = (to: number, bytes = 0): void => {
    state.applied = to
    snapshotter.noteApplied(index(to), bytes)
  }
  return { clock: new HandClock(), log, state, storedLog, commits, fatal, snapshotter, apply }
}

t.test('commits and syncs the backend, then saves the snapshot, then releases segments', async (t) => {
  const { clock, log, commits, apply } = setup()
  apply(10)
  t.same(log.calls, [], 'more entries than the count, not as many')
  apply(11)
  await clock.settle()
  t.same(log.calls, ['commit 11'])
  commits[0]!.done()
  await clock.settle()
  t.same(log.calls, ['commit 11', 'sync', 'snapshot 11', 'release 11'])
})

t.test('takes a snapshot when asked, unless nothing was applied since the last one', async (t) => {
  const { clock, log, commits, apply, snapshotter } = setup(10, 4)
  apply(4)
  await snapshotter.take()
  t.same(log.calls, [])
  apply(5)
  const taken = snapshotter.take()
  await clock.settle()
  commits[0]!.done()
  await taken
  t.same(log.calls, ['commit 5', 'sync', 'snapshot 5', 'release 5'])
  await snapshotter.take()
  t.equal(log.calls.length, 4)
})

t.test('index, configuration and membership belong to the same state', async (t) => {
  const { clock, log, state, commits, apply } = setup()
  apply(11)
  state.applied = 15
  state.voters = [1n, 2n]
  commits[0]!.done()
  await clock.settle()
  matches(t, log.snapshot, { index: 11, term: 3, confState: { voters: [1n] } })
  t.equal(Buffer.from(log.snapshot!.data).toString(), 'members 1')
})

t.test('one snapshot runs at a time, and entries count from the last one or the start of the log', async (t) => {
  const { clock, log, commits, apply } = setup(10, 100)
  apply(110)
  t.equal(commits.length, 0)
  apply(111)
  apply(140)
  t.equal(commits.length, 1)
  commits[0]!.done()
  await clock.settle()
  apply(121)
  t.equal(commits.length, 1)
  apply(122)
  t.equal(commits.length, 2)
  t.same(log.snapshot?.index, 111)
})

t.test('bytes trigger a snapshot too, counted from the last one', async (t) => {
  const { clock, commits, apply } = setup(1000)
  apply(1, 1000)
  t.equal(commits.length, 0, 'more bytes than that, not as many')
  apply(2, 1)
  t.equal(commits.length, 1)
  apply(3, 900)
  commits[0]!.done()
  await clock.settle()
  apply(4, 100)
  t.equal(commits.length, 1)
  apply(5, 1)
  t.equal(commits.length, 2)
})

t.test('a snapshot that cannot be saved is fatal; a failed committer is not reported again', async (t) => {
  const broken = setup()
  broken.log.failure = new Error('no space left')
  broken.apply(11)
  broken.commits[0]!.done()
  await broken.clock.settle()
  t.same(
    broken.fatal.map(({ message }) => message),
    ['no space left'],
  )

  const failed = setup()
  failed.apply(11)
  failed.commits[0]!.fail(new CommitFailed('the backend failed'))
  await failed.clock.settle()
  t.same(failed.fatal, [])
  t.same(failed.log.calls, ['commit 11'])
})

for (const [fault, fatalCount] of [
  [{ isContested: true }, 0],
  [{ syncCode: 'ENOENT' }, 0],
  [{ syncCode: 'EIO' }, 1],
] as const) {
  t.test(`keeps the log if the backend is not synced: ${JSON.stringify(fault)}`, async (t) => {
    const { clock, log, state, commits, fatal, snapshotter, apply } = setup()
    Object.assign(state, fault)
    apply(11)
    await clock.settle()
    commits.shift()?.done()
    await clock.settle()
    const calls = state.isContested ? [] : ['commit 11']
    t.same([log.calls.splice(0), snapshotter.lastIndex, fatal.length], [calls, 0, fatalCount])
    if (fatalCount > 0) return
    Object.assign(state, { isContested: false, syncCode: '' })
    apply(21)
    apply(22)
    commits[0]!.done()
    await clock.settle()
    t.same(log.calls, ['commit 22', 'sync', 'snapshot 22', 'release 22'])
  })
}

t.test('close waits for the running snapshot and starts no other', async (t) => {
  const { clock, log, commits, snapshotter, apply } = setup()
  apply(11)
  let closed = false
  void snapshotter.close().then(() => (closed = true))
  await clock.settle()
  t.equal(closed, false)
  commits[0]!.done()
  await clock.settle()
  t.equal(closed, true)
  t.equal(log.snapshot?.index, 11)
  apply(100)
  t.equal(commits.length, 1)
})

const entries = (from: number, count: number, bytes: number) =>
  Array.from({ length: count }, (_, i) => ({
    type: 0,
    term: term(1),
    index: index(from + i),
    data: new Uint8Array(bytes),
  }))

t.test('retention: entries are dropped in runs, and the newest ones stay', async (t) => {
  const retention = new LogRetention({ entriesMax: 200, bytesMax: 1e9, after: index(0) })
  retention.note(entries(1, 299, 10))
  t.equal(retention.takeDue(false), undefined)
  retention.note(entries(300, 1, 10))
  t.equal(retention.takeDue(false), 100)
  t.equal(retention.takeDue(false), undefined)
  retention.note(entries(290, 11, 10))
  t.equal(retention.bytes, 200 * 210, 'entries seen before do not count again')
  retention.note(entries(301, 100, 10))
  t.equal(retention.takeDue(false), 200)
})

t.test('retention: where few entries are kept, runs are as short', async (t) => {
  const retention = new LogRetention({ entriesMax: 10, bytesMax: 1e9, after: index(0) })
  retention.note(entries(1, 19, 10))
  t.equal(retention.takeDue(false), undefined)
  retention.note(entries(20, 1, 10))
  t.equal(retention.takeDue(false), 10)
})

t.test('retention: a lone member keeps less than a run', async (t) => {
  const retention = new LogRetention({ entriesMax: 5000, bytesMax: 1e9, after: index(0) })
  retention.note(entries(1, 99, 10))
  t.equal(retention.takeDue(true), undefined)
  retention.note(entries(100, 1, 10))
  t.equal(retention.takeDue(true), 99, 'the newest stays')
  retention.note(entries(101, 4000, 10))
  t.equal(retention.takeDue(false), undefined)
  t.equal(retention.takeDue(true), 4099)
})

t.test('retention: the bound on bytes applies to any number of entries', async (t) => {
  const retention = new LogRetention({ entriesMax: 5000, bytesMax: 10_000, after: index(7) })
  retention.note(entries(8, 9, 1000))
  t.equal(retention.takeDue(false), 8, 'nine of 1200 bytes: one has to go')
  retention.note(entries(17, 1, 1_000_000))
  t.equal(retention.takeDue(false), 16, 'the newest stays in any case')
  t.equal(retention.takeDue(false), undefined)
})

t.test('retention: requests of etcd 3.5 stay like other entries, and the newest is known', async (t) => {
  const retention = new LogRetention({ entriesMax: 5000, bytesMax: 1e9, after: index(0) })
  const old = new etcdserverpb.Request()
  old.method = 'PUT'
  old.path = '/0/version'
  const data = etcdserverpb.RequestCodec.encode(old)
  retention.note([...entries(1, 20, 10), { ...entries(21, 1, 0)[0]!, data }])
  retention.note(entries(22, 10, 10))
  t.equal(retention.takeDue(false), undefined)
  t.equal(retention.legacyIndex, 21)
})

t.test('protects the entries that other members need before it releases any', async (t) => {
  const { clock, log, commits, apply, storedLog } = setup()
  storedLog.keep = () => log.calls.push('keep')
  apply(11)
  await clock.settle()
  commits[0]!.done()
  await clock.settle()
  t.same(log.calls, ['commit 11', 'sync', 'snapshot 11', 'keep', 'release 11'])
})

t.test('a snapshot of another member counts as the last one, and restarts the log', async (t) => {
  const { clock, log, snapshotter, apply } = setup()
  snapshotter.noteInstalled(index(100))
  apply(110)
  await clock.settle()
  t.same(log.calls, [])
  apply(111)
  await clock.settle()
  t.same(log.calls, ['commit 111'])

  const retention = new LogRetention({ entriesMax: 50, bytesMax: 1e9, after: index(0) })
  retention.note(entries(1, 140, 10))
  retention.restart(index(500))
  t.equal(retention.bytes, 0)
  retention.note(entries(501, 150, 10))
  t.equal(retention.takeDue(false), 600)
})

t.test('keeps the log shorter while the key index has the memory of a restart', async (t) => {
  const { clock, log, state, apply } = setup()
  apply(1, 500)
  t.same(log.calls, [])
  state.spareBytes = 400
  apply(2)
  await clock.settle()
  t.same(log.calls, ['commit 2'])
})
