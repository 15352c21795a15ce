// The rules of leases, one by one. Tests set the time themselves.
import t from 'tap'
import { type Key, type LeaseId, leaseId } from '../../base/index.ts'
import { noMetrics } from '../../env/index.ts'
import { EXPIRED_PER_SCAN, Lessor, type LessorOptions, MAX_TTL_SECONDS } from './lessor.ts'
import { leaseRowKey } from './lease-row.ts'
import { SPREAD_PER_SECOND } from './spread.ts'
import { countedMetrics, MemoryRows, resultOf, revoke } from '#support/core/lease.ts'
import { throws } from '#support/match.ts'

const id = (value: bigint | number): LeaseId => leaseId(BigInt(value))
const key = (text: string): Key => text as Key
const INTERVAL_MS = 300_000

const options = (change: Partial<LessorOptions> = {}): LessorOptions => ({
  minTtlSeconds: 2,
  checkpointIntervalMs: undefined,
  persistCheckpoints: () => true,
  expiredRetryMs: 7000,
  metrics: noMetrics,
  ...change,
})

const primary = (change: Partial<LessorOptions> = {}): { lessor: Lessor; rows: MemoryRows } => {
  const lessor = new Lessor(options(change))
  lessor.promote(0, 0)
  return { lessor, rows: new MemoryRows() }
}

/** A new lessor, restored from the rows of another one. */
const restarted = (rows: MemoryRows, change: Partial<LessorOptions> = {}): Lessor => {
  const lessor = new Lessor(options(change))
  lessor.load(rows.sorted())
  return lessor
}

const ttl = (lessor: Lessor, of: number, nowMs: number): number | string => {
  const outcome = lessor.timeToLive(id(of), nowMs)
  return outcome.kind === 'ok' ? outcome.ttlSeconds : outcome.kind
}

t.test('a lease counts as expired until it is revoked, or a new primary restarts it', async (t) => {
  const { lessor, rows } = primary()
  for (const seconds of [2, 20, 30]) lessor.grant(id(seconds), seconds, 0, rows)
  t.same([lessor.hasExpired(1999), lessor.hasExpired(2000)], [false, true])
  for (const nowMs of [2000, 9000]) t.same([lessor.expired(nowMs), lessor.hasExpired(nowMs)], [[id(2)], true])
  lessor.revoke(id(2), rows)
  t.equal(lessor.hasExpired(9000), false)
  lessor.expired(20_000)
  lessor.demote()
  lessor.promote(20_000, 0)
  t.equal(lessor.hasExpired(20_000), false)
  lessor.revoke(id(20), rows)
  t.same([lessor.expired(50_000), lessor.hasExpired(50_000)], [[id(30)], true])
})

t.test('a delay of expiry revives no lease, and gives each at most 5 s', async (t) => {
  const { lessor, rows } = primary()
  for (const seconds of [2, 3, 4, 7]) lessor.grant(id(seconds), seconds, 0, rows)
  for (let nowMs = 2500; nowMs <= 7500; nowMs += 500) {
    lessor.delayExpiry(nowMs, 1000)
    t.equal(lessor.renew(id(2), nowMs).kind, 'expired-pending')
  }
  t.same([ttl(lessor, 2, 7500), ttl(lessor, 3, 7500), lessor.isExpired(id(3), 7500)], [-5, 0, false])
  t.equal(lessor.renew(id(4), 7500).kind, 'ok')
  const ends = [7999, 8000, 8499, 8500, 11_499, 11_500].map((nowMs) => lessor.expired(nowMs))
  t.same(ends, [[2n], [3n], [], [7n], [], [4n]])
})

t.test("grant checks in etcd's order, and raises TTLs below the minimum", async (t) => {
  const cases: { lease: bigint; ttl: number; want: object; rule: string }[] = [
    { lease: 1n, ttl: 60, want: { kind: 'ok', ttlSeconds: 60 }, rule: 'as asked' },
    { lease: 1n, ttl: 60, want: { kind: 'exists' }, rule: 'taken id' },
    { lease: 1n, ttl: MAX_TTL_SECONDS + 1, want: { kind: 'ttl-too-large' }, rule: 'size before existence' },
    { lease: 2n, ttl: MAX_TTL_SECONDS, want: { kind: 'ok', ttlSeconds: 9e9 }, rule: 'largest' },
    { lease: 3n, ttl: 1, want: { kind: 'ok', ttlSeconds: 2 }, rule: 'below the minimum' },
    { lease: 4n, ttl: 0, want: { kind: 'ok', ttlSeconds: 2 }, rule: 'zero' },
    { lease: 5n, ttl: -9, want: { kind: 'ok', ttlSeconds: 2 }, rule: 'negative' },
    { lease: 0n, ttl: 9, want: { kind: 'no-id' }, rule: 'id 0 is no lease' },
    { lease: -1n, ttl: 9, want: { kind: 'ok', ttlSeconds: 9 }, rule: 'id -1' },
    { lease: -(2n ** 63n), ttl: 9, want: { kind: 'ok', ttlSeconds: 9 }, rule: 'lowest id' },
    { lease: 2n ** 63n - 1n, ttl: 9, want: { kind: 'ok', ttlSeconds: 9 }, rule: 'highest id' },
  ]
  const { lessor, rows } = primary()
  for (const { lease, ttl: asked, want, rule } of cases) t.same(lessor.grant(id(lease), asked, 0, rows), want, rule)
  t.equal(lessor.size, 8)
  t.equal(rows.rows.size, 8)
})

t.test('rows have a big-endian key and a leasepb.Lease without zeros', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 60, 0, rows)
  lessor.grant(id(-1), 5, 0, rows)
  lessor.applyCheckpoint(id(1), 30, 0, rows)
  const hex = rows.sorted().map((row) => Buffer.concat([row.key, row.value]).toString('hex'))
  t.same(hex, [`${'00'.repeat(7)}01${'0801103c181e'}`, `${'ff'.repeat(8)}08${'ff'.repeat(9)}01${'1005'}`])
  t.same(leaseRowKey(id(-2)), Buffer.from('fffffffffffffffe', 'hex'))
  revoke(lessor, id(1), rows)
  t.equal(rows.rows.size, 1)
})

t.test('revoke returns the keys ascending by byte, once; the id may be granted again', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(7), 60, 0, rows)
  for (const name of ['b', '\xff', 'a', 'aa', '\x80', '']) lessor.attach(id(7), key(name))
  t.same(revoke(lessor, id(7), rows), ['', 'a', 'aa', 'b', '\x80', '\xff'])
  t.same(revoke(lessor, id(7), rows), undefined)
  t.same(revoke(lessor, id(0), rows), undefined)
  t.equal(lessor.leaseOf(key('a')), 0n)
  t.same(lessor.grant(id(7), 60, 0, rows), { kind: 'ok', ttlSeconds: 60 })
  t.same(revoke(lessor, id(7), rows), [])
})

t.test('a key has one lease; a moved or detached key survives the revocation', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 60, 0, rows)
  lessor.grant(id(2), 60, 0, rows)
  for (const name of ['kept', 'moved', 'detached']) t.ok(lessor.attach(id(1), key(name)))
  t.ok(lessor.attach(id(1), key('kept')), 'again')
  t.ok(lessor.attach(id(2), key('moved')))
  lessor.detach(key('detached'))
  lessor.detach(key('never'))
  t.notOk(lessor.attach(id(3), key('kept')), 'unknown lease')
  t.equal(lessor.leaseOf(key('kept')), 1n)
  t.equal(lessor.leaseOf(key('moved')), 2n)
  t.same([...lessor.keysOf(id(1))], ['kept'])
  t.same([...lessor.keysOf(id(9))], [])
  t.same(revoke(lessor, id(1), rows), ['kept'])
  t.same(resultOf(lessor.keySteps(id(2))), ['moved'])
})

t.test(
  'time to live is in whole seconds toward zero, negative when revocation is late, with keys only on request',
  async (t) => {
    const { lessor, rows } = primary()
    lessor.grant(id(1), 10, 0, rows)
    lessor.attach(id(1), key('a'))
    for (const [nowMs, want] of [
      [0, 10],
      [1, 9],
      [9000, 1],
      [9001, 0],
      [10_000, 0],
      [10_999, 0],
      [11_000, -1],
    ] as const) {
      const got = ttl(lessor, 1, nowMs)
      t.ok(Object.is(got, want), `at ${nowMs} ms: ${got}`)
    }
    t.same(lessor.timeToLive(id(1), 0), { kind: 'ok', ttlSeconds: 10, grantedTtlSeconds: 10 })
    t.same(lessor.timeToLive(id(2), 0), { kind: 'not-found' })
  },
)

t.test('renew restarts the full TTL; unknown leases and id 0 are refused', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 10, 0, rows)
  t.same(lessor.renew(id(1), 8000), { kind: 'ok', ttlSeconds: 10 })
  t.equal(ttl(lessor, 1, 8000), 10)
  t.same(lessor.expired(17_999), [])
  t.same(lessor.expired(18_000), [1n])
  t.same(lessor.renew(id(2), 0), { kind: 'not-found' })
  t.same(lessor.renew(id(0), 0), { kind: 'not-found' })
})

t.test('a lease past its deadline cannot be renewed; callers can wait for the revocation', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 10, 0, rows)
  t.same(lessor.renew(id(1), 10_000), { kind: 'expired-pending' }, 'at the deadline')
  const seen: string[] = []
  lessor.onSettled(id(1), (result) => seen.push(`first ${result}`))
  const stop = lessor.onSettled(id(1), (result) => seen.push(`second ${result}`))
  lessor.onSettled(id(1), (result) => seen.push(`third ${result} ${lessor.has(id(1))}`))
  stop?.()
  t.same(lessor.renew(id(1), 10_001), { kind: 'expired-pending' }, 'waiting revives nothing')
  revoke(lessor, id(1), rows)
  stop?.()
  t.same(seen, ['first revoked', 'third revoked false'])
  t.same(lessor.renew(id(1), 10_001), { kind: 'not-found' })
  t.equal(
    lessor.onSettled(id(1), () => undefined),
    undefined,
  )
})

t.test('a demotion ends the wait for a revocation', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 10, 0, rows)
  const seen: string[] = []
  lessor.onSettled(id(1), (result) => seen.push(result))
  lessor.demote()
  lessor.demote()
  t.same(seen, ['demoted'])
  t.equal(
    lessor.onSettled(id(1), () => undefined),
    undefined,
    'nothing to wait for on a secondary',
  )
})

t.test('expired leases come by deadline, limited, each once and again after the retry time', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 30, 0, rows)
  lessor.grant(id(2), 10, 0, rows)
  lessor.grant(id(3), 20, 0, rows)
  lessor.grant(id(4), 10, 0, rows)
  t.same(lessor.expired(9999), [])
  t.same(lessor.expired(20_000, 2), [2n, 4n], 'equal deadlines in the order of their grants')
  t.same(lessor.expired(20_000, 2), [3n])
  t.same(lessor.expired(26_999), [])
  revoke(lessor, id(4), rows)
  t.same(lessor.expired(27_000), [2n, 3n])
  t.same(lessor.expired(30_000), [1n])
})

t.test('a scan returns at most 500 expired leases by default', async (t) => {
  const { lessor, rows } = primary()
  for (let i = 1; i <= 700; i++) lessor.grant(id(i), 10, 0, rows)
  t.equal(lessor.expired(10_000).length, EXPIRED_PER_SCAN)
  t.equal(lessor.expired(10_000).length, 200)
})

t.test('a secondary expires no lease', async (t) => {
  const rows = new MemoryRows()
  const lessor = new Lessor(options({ checkpointIntervalMs: INTERVAL_MS }))
  lessor.grant(id(1), 1000, 0, rows)
  lessor.attach(id(1), key('a'))
  t.same(lessor.renew(id(1), 0), { kind: 'not-primary' })
  t.same(lessor.timeToLive(id(1), 0), { kind: 'not-primary' })
  t.same(lessor.expired(1e15), [])
  t.same(lessor.dueCheckpoints(1e15), [])
  t.same(resultOf(lessor.listSteps()), [1n], 'but it knows the leases')
  t.same(revoke(lessor, id(1), rows), ['a'])
})

t.test('a promotion sets deadline = now + extension + full TTL', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 10, 0, rows)
  lessor.demote()
  lessor.promote(100_000, 1000)
  t.ok(lessor.primary)
  t.equal(ttl(lessor, 1, 100_000), 11, 'may exceed what was granted')
  t.same(lessor.expired(110_999), [])
  t.same(lessor.expired(111_000), [1n])
  lessor.demote()
  t.notOk(lessor.primary)
  lessor.promote(200_000, 0)
  t.same(lessor.renew(id(1), 200_001), { kind: 'ok', ttlSeconds: 10 }, 'one found expired before lives again')
})

t.test('the list is sorted by deadline on the primary, equal ones by grant', async (t) => {
  const { lessor, rows } = primary()
  for (const [lease, seconds] of [
    [1, 50],
    [2, 10],
    [3, 50],
    [4, 15],
    [5, 50],
  ] as const) {
    lessor.grant(id(lease), seconds, 0, rows)
  }
  t.same(resultOf(lessor.listSteps()), [2n, 4n, 1n, 3n, 5n])
  lessor.renew(id(2), 9000)
  t.same(resultOf(lessor.listSteps()), [4n, 2n, 1n, 3n, 5n])
  lessor.expired(20_000)
  t.same(resultOf(lessor.listSteps()), [4n, 2n, 1n, 3n, 5n], 'expired ones are listed until they are revoked')
})

t.test('with 1000 leases a promotion spreads deadlines, later only, to 750 in any second', async (t) => {
  const { lessor, rows } = primary()
  const count = 5000
  for (let i = 1; i <= count; i++) lessor.grant(id(i), i <= 1000 ? 10 : 12, 0, rows)
  lessor.promote(0, 1000)
  while (lessor.continuePromotion());
  const ends: number[] = []
  for (let nowMs = 0; ends.length < count; nowMs += 100) {
    for (const _ of lessor.expired(nowMs, count)) ends.push(nowMs)
    if (nowMs > 60_000) throw new Error('not all leases expired')
  }
  for (let i = 0; i + SPREAD_PER_SECOND < count; i++) {
    if (ends[i + SPREAD_PER_SECOND]! - ends[i]! < 900) t.fail(`more than 750 in a second at ${ends[i]} ms`)
  }
  t.equal(ends[0], 11_000)
  t.ok(ends[count - 1]! <= 11_000 + (count / SPREAD_PER_SECOND) * 1000 + 1000, `the last ends at ${ends[count - 1]} ms`)

  const few = primary()
  for (let i = 1; i < 1000; i++) few.lessor.grant(id(i), 10, 0, few.rows)
  few.lessor.promote(0, 0)
  t.equal(few.lessor.expired(10_000, 2000).length, 999, 'fewer are left alone')
})

t.test('checkpoints are off without an interval', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 100_000, 0, rows)
  t.same(lessor.dueCheckpoints(1e9), [])
})

t.test('leases with more than an interval left get a checkpoint every interval, rounded up', async (t) => {
  const { lessor, rows } = primary({ checkpointIntervalMs: INTERVAL_MS })
  lessor.grant(id(1), 1000, 0, rows)
  lessor.grant(id(2), 300, 0, rows)
  lessor.grant(id(3), 301, 0, rows)
  t.same(lessor.dueCheckpoints(299_999), [])
  t.same(lessor.dueCheckpoints(300_001, 1), [{ id: 1n, remainingTtlSeconds: 700 }])
  t.same(lessor.dueCheckpoints(300_001, 1), [{ id: 3n, remainingTtlSeconds: 1 }])
  t.same(lessor.dueCheckpoints(300_001), [])
  lessor.applyCheckpoint(id(1), 700, 300_001, rows)
  lessor.applyCheckpoint(id(3), 1, 300_001, rows)
  lessor.applyCheckpoint(id(9), 1, 300_001, rows)
  t.same(lessor.dueCheckpoints(600_001), [{ id: 1n, remainingTtlSeconds: 400 }])
  lessor.applyCheckpoint(id(1), 400, 600_001, rows)
  t.same(lessor.dueCheckpoints(900_001), [{ id: 1n, remainingTtlSeconds: 100 }])
  lessor.applyCheckpoint(id(1), 100, 900_001, rows)
  t.same(lessor.dueCheckpoints(1e9), [], 'what ends within an interval needs none')
})

t.test('a checkpoint that was not applied is due again; renewed or expired leases are left out', async (t) => {
  const { lessor, rows } = primary({ checkpointIntervalMs: INTERVAL_MS })
  lessor.grant(id(1), 1000, 0, rows)
  lessor.grant(id(2), 400, 0, rows)
  t.equal(lessor.dueCheckpoints(300_000).length, 2)
  t.same(lessor.dueCheckpoints(600_000), [{ id: 1n, remainingTtlSeconds: 400 }], 'one is due again, one has ended')
  lessor.applyCheckpoint(id(1), 0, 600_000, rows)
  lessor.renew(id(1), 900_000)
  t.same(lessor.dueCheckpoints(900_000), [], 'it is fresh')
  t.same(lessor.dueCheckpoints(1_200_000), [{ id: 1n, remainingTtlSeconds: 700 }])
})

t.test('a renewal waits for the reset of a checkpoint that is still on its way through the log', async (t) => {
  const { lessor, rows } = primary({ checkpointIntervalMs: INTERVAL_MS })
  lessor.grant(id(1), 301, 0, rows)
  t.same(lessor.dueCheckpoints(300_000), [{ id: 1n, remainingTtlSeconds: 1 }])
  t.equal(lessor.renew(id(1), 300_001).kind, 'checkpoint-first', 'the next leader would end it after a second')
  lessor.applyCheckpoint(id(1), 1, 300_002, rows)
  lessor.applyCheckpoint(id(1), 0, 300_002, rows)
  t.equal(lessor.renew(id(1), 300_002).kind, 'ok')
})

t.test('a new leader continues from the remaining TTL of a checkpoint', async (t) => {
  const { lessor, rows } = primary({ checkpointIntervalMs: INTERVAL_MS })
  lessor.grant(id(1), 1000, 0, rows)
  lessor.applyCheckpoint(id(1), 400, 600_000, rows)
  lessor.demote()
  lessor.promote(1e6, 1000)
  t.equal(ttl(lessor, 1, 1e6), 401)
})

t.test('renewal after a checkpoint needs a reset first, then restores the full TTL on any leader', async (t) => {
  for (const checkpointIntervalMs of [INTERVAL_MS, undefined]) {
    const { lessor, rows } = primary({ checkpointIntervalMs })
    lessor.grant(id(1), 1000, 0, rows)
    lessor.applyCheckpoint(id(1), 400, 600_000, rows)
    t.same(lessor.renew(id(1), 600_000), { kind: 'checkpoint-first' })
    t.equal(ttl(lessor, 1, 600_000), 400, 'nothing happened yet')
    lessor.applyCheckpoint(id(1), 0, 600_001, rows)
    t.same(lessor.renew(id(1), 600_001), { kind: 'ok', ttlSeconds: 1000 })
    t.same(lessor.renew(id(1), 600_002), { kind: 'ok', ttlSeconds: 1000 })
    t.equal(ttl(lessor, 1, 600_002), 1000)
    lessor.promote(1e6, 0)
    t.equal(ttl(lessor, 1, 1e6), 1000)
    const after = restarted(rows)
    after.promote(0, 0)
    t.equal(ttl(after, 1, 0), 1000)
  }
})

t.test('a restart keeps ids, TTLs and remaining TTLs, but no attachments', async (t) => {
  const { lessor, rows } = primary()
  const ids = [1n, -1n, 2n ** 63n - 1n, -(2n ** 63n)]
  for (const lease of ids) lessor.grant(id(lease), 1000, 0, rows)
  lessor.grant(id(5), 10, 0, rows)
  lessor.attach(id(5), key('a'))
  lessor.applyCheckpoint(id(1), 400, 0, rows)
  const after = restarted(rows)
  t.same(new Set(resultOf(after.listSteps())), new Set([...ids, 5n]))
  t.equal(after.leaseOf(key('a')), 0n)
  t.ok(after.attach(id(5), key('a')), 'the store attaches again')
  after.promote(0, 1000)
  t.same([ttl(after, 1, 0), ttl(after, -1, 0), ttl(after, 5, 0)], [401, 1001, 11])
  t.same(revoke(after, id(5), rows), ['a'])
})

t.test('a restart with a larger minimum raises stored TTLs', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 3, 0, rows)
  const after = restarted(rows, { minTtlSeconds: 60 })
  after.promote(0, 0)
  t.same(after.timeToLive(id(1), 0), { kind: 'ok', ttlSeconds: 60, grantedTtlSeconds: 60 })
})

t.test('remaining TTLs are only stored when checkpoints persist', async (t) => {
  let persist = false
  const { lessor, rows } = primary({ persistCheckpoints: () => persist })
  lessor.grant(id(1), 1000, 0, rows)
  lessor.grant(id(2), 1000, 0, rows)
  lessor.applyCheckpoint(id(1), 400, 0, rows)
  persist = true
  lessor.applyCheckpoint(id(2), 400, 0, rows)
  const after = restarted(rows)
  after.promote(0, 0)
  t.same([ttl(after, 1, 0), ttl(after, 2, 0)], [1000, 400])
})

t.test('reset removes everything and ends all waits', async (t) => {
  const { lessor, rows } = primary()
  lessor.grant(id(1), 10, 0, rows)
  lessor.attach(id(1), key('a'))
  const seen: string[] = []
  lessor.onSettled(id(1), (result) => seen.push(result))
  lessor.reset()
  t.same(seen, ['demoted'])
  t.same([lessor.size, lessor.primary, lessor.leaseOf(key('a'))], [0, false, 0n])
  lessor.load(rows.sorted())
  t.same(resultOf(lessor.listSteps()), [1n])
})

t.test('refuses malformed rows', async (t) => {
  const good = new MemoryRows()
  new Lessor(options()).grant(id(5), 10, 0, good)
  const { key: rowKey, value } = good.sorted()[0]!
  const cases: [Uint8Array, Uint8Array, string][] = [
    [rowKey.subarray(1), value, 'short key'],
    [leaseRowKey(id(6)), value, "another lease's key"],
    [rowKey, value.subarray(0, 1), 'cut value'],
    [leaseRowKey(id(0)), new Uint8Array(0), 'id 0'],
    [rowKey, Buffer.from('ffffffffff', 'hex'), 'no message'],
  ]
  for (const [badKey, badValue, rule] of cases) {
    throws(
      t,
      () => {
        new Lessor(options()).load([{ key: badKey, value: badValue }])
      },
      { name: 'MalformedMessage' },
      rule,
    )
  }
})

t.test('counts grants, renewals, revocations and expiries', async (t) => {
  const metrics = countedMetrics()
  const { lessor, rows } = primary({ metrics })
  lessor.grant(id(1), 10, 0, rows)
  lessor.grant(id(1), 10, 0, rows)
  lessor.grant(id(2), 1, 0, rows)
  lessor.renew(id(1), 0)
  lessor.renew(id(3), 0)
  t.same(lessor.expired(2000), [2n])
  revoke(lessor, id(2), rows)
  revoke(lessor, id(1), rows)
  revoke(lessor, id(1), rows)
  t.same(Object.fromEntries(metrics.counts), { granted: 2, renewed: 1, expired: 1, revoked: 2 })
  lessor.grant(id(3), 2, 0, rows)
  t.same(lessor.expired(2000), [3n])
  lessor.promote(3000, 0)
  revoke(lessor, id(3), rows)
  t.equal(metrics.counts.get('expired'), 1, 'one that lives again was not found expired')
  lessor.grant(id(4), 2, 3000, rows)
  t.same(lessor.expired(5000), [4n])
  lessor.demote()
  revoke(lessor, id(4), rows)
  t.equal(metrics.counts.get('expired'), 1, 'another leader counts its own')
  t.same(metrics.observed, [10, 2, 2, 2])
})

t.test('adopts the leases, keys and order of another lessor in place of its own', async (t) => {
  const lessor = new Lessor(options())
  lessor.grant(id(9), 60, 0, new MemoryRows())
  for (const name of ['old', 'both']) lessor.attach(id(9), key(name))
  const rows = new MemoryRows()
  const leader = new Lessor(options())
  for (const each of [2, 3, 4, 5, 6, 7]) leader.grant(id(each), 10, 0, rows)
  const next = restarted(rows)
  next.attach(id(6), key('both'))

  lessor.adopt(next)
  t.strictSame(resultOf(lessor.listSteps()), [2, 3, 4, 5, 6, 7].map(id))
  t.strictSame([lessor.leaseOf(key('old')), lessor.leaseOf(key('both'))], [id(0), id(6)])
  t.strictSame([...lessor.keysOf(id(6))], [key('both')])
  lessor.grant(id(1), 10, 0, rows)
  lessor.promote(0, 0)
  t.strictSame(lessor.expired(10_000), [2, 3, 4, 5, 6, 7, 1].map(id), 'equal deadlines end in the order of the grants')
  throws(t, () => lessor.adopt(restarted(rows)), { message: 'a leader installs no snapshot' })
})
