import t from 'tap'
import { HandClock } from '#support/env.ts'
import { index, memberId } from '../../base/index.ts'
import { StoredLog, type StoredLogOptions } from './stored-log.ts'

/** Member 1, which follows. */
function setUp() {
  const clock = new HandClock()
  const node = { id: 1n, role: 'follower', applied: 0, status: () => ({ progress: [] }) }
  const disk = { spaceFor: 'all', entryBytes: 100 }
  let keptAfter: number | undefined
  let away: readonly bigint[] = []
  const storedLog = new StoredLog({
    clock,
    log: {
      bytesAfter: (prev: number) => (node.applied - prev) * disk.entryBytes,
      read: async () => [],
      keepAfter: (prev?: number) => (keptAfter = prev),
    },
    store: { storedBytes: 0 },
    membership: { members: () => [1n, 2n, 3n].map((id) => ({ id })) },
    network: { activeSinceMs: (id: bigint) => (away.includes(id) ? undefined : 0) },
    startIndex: 0,
    driver: () => ({ node, onEntriesRead: () => undefined }),
    snapshotIndex: () => Infinity,
    spaceFor: () => disk.spaceFor,
  } as unknown as StoredLogOptions)
  const kept = (): number | undefined => {
    storedLog.keep()
    return keptAfter
  }
  /** Applies 10 entries in 10 minutes, without a link to `ids`. Returns the index after which the log is kept. */
  const period = (...ids: bigint[]): number | undefined => {
    away = ids
    clock.tick(600_000)
    node.applied += 10
    storedLog.observe()
    return kept()
  }
  period()
  period()
  return { storedLog, disk, kept, period }
}

t.test('keeps the entries that a member missed in 20 minutes away for 20 minutes after its return', async (t) => {
  const { period } = setUp()
  t.strictSame([period(), period(2n), period(2n), period(), period()], [undefined, 20, 20, 20, undefined])
})

t.test('keeps entries only for the members that the disk has space for', async (t) => {
  const { storedLog, disk, kept, period } = setUp()
  period(2n)
  period(2n, 3n)
  storedLog.read({ follower: memberId(3n), lo: index(21), hi: index(40) })
  for (const [spaceFor, expected] of Object.entries({ all: 10, 'catching up': 20, none: undefined })) {
    disk.spaceFor = spaceFor
    t.equal(kept(), expected, spaceFor)
  }
})

t.test('keeps no entries that are older than an hour, or dearer than a snapshot', async (t) => {
  const old = setUp()
  for (let i = 0; i < 5; i++) old.period(2n)
  t.strictSame([old.period(2n), old.period(2n)], [10, undefined])
  const large = setUp()
  large.disk.entryBytes = 700_000
  t.strictSame([large.period(2n), large.period(2n)], [10, undefined])
})
