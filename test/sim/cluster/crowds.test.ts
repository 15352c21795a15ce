// Many writers at once, at a member that lags or is far from its leader.
//
// Runs: quick, computing
import t from 'tap'
import { MEMBER, sleep } from '#src/env/index.ts'
import { errors, etcdserverpb, messageOf } from '#src/proto/index.ts'
import { type ClusterNode, SimCluster } from './cluster.ts'

async function booted(limit: string) {
  const cluster = new SimCluster({ flags: [`--quorate-memory-limit=${limit}`] })
  await cluster.boot('a', 'b', 'c')
  await cluster.clock.advance(3000)
  return { cluster, clock: cluster.clock, leader: cluster.leader!, follower: cluster.followers[0]! }
}

/** Sends puts all at once, and resolves with the number of each answer. */
function burst(
  { member }: ClusterNode,
  count: number,
  valueBytes: number,
  caller = { canceled: false },
  onOk = () => {},
) {
  const put = messageOf(etcdserverpb.PutRequest, { key: Buffer.from('key'), value: Buffer.alloc(valueBytes) })
  return new Promise<Record<string, number>>((resolve) => {
    const answers: Record<string, number> = {}
    let left = count
    const end = (answer = 'ok'): void => {
      if (answer === 'ok') onOk()
      answers[answer] = (answers[answer] ?? 0) + 1
      if (--left === 0) resolve(answers)
    }
    for (let i = 0; i < count; i++) {
      member.propose(messageOf(etcdserverpb.InternalRaftRequest, { put }), MEMBER, {
        get canceled() {
          return caller.canceled
        },
        onApplied: ({ status }) => end(status?.message),
        onFailed: ({ message }) => end(message),
      })
    }
  })
}

t.test('writes at a follower whose log stalls wait, and those whose caller has gone cost nothing', async (t) => {
  const { cluster, clock, leader, follower } = await booted('1GiB')
  const log = follower.disk.log.log!
  const [append, stall] = [log.append.bind(log), sleep(clock, 3000)]
  log.append = (...args) => stall.then(() => append(...args))
  await cluster.drive(burst(leader, 6000, 1))
  await clock.advance(200)
  t.ok(follower.member.committedIndex - follower.member.applied.index > 5000)
  const caller = { canceled: false }
  const bursts = [burst(follower, 6000, 1), burst(follower, 1000, 1, caller)]
  await clock.advance(200)
  caller.canceled = true
  t.same(await cluster.drive(Promise.all(bursts)), [{ ok: 6000 }, { [errors.contextCanceled.message]: 1000 }])
  t.equal(leader.member.revision, 12_001)
})

t.test('writes beyond the share of proposals wait in spare memory, and are refused only without that', async (t) => {
  const { cluster, follower } = await booted('192MiB')
  // The share is 5 MiB.
  t.same(await cluster.drive(burst(follower, 1000, 10_000)), { ok: 1000 })
  const answers = await cluster.drive(burst(follower, 3000, 10_000))
  t.same(Object.keys(answers).sort(), [errors.tooManyRequests.message, 'ok'])
  t.same([follower.member.proposalBytes, follower.member.overflowBytes], [0, 0])
  t.same(await cluster.drive(burst(follower, 1, 10_000)), { ok: 1 })
})

t.test('50 MB of writes cross a round trip of 200 ms within their timeout', async (t) => {
  const { cluster, follower } = await booted('1GiB')
  cluster.delayMs = () => 100
  t.same(await cluster.drive(burst(follower, 5000, 10_000)), { ok: 5000 })
})

t.test('a member keeps most of its rate while twice as many writers wait as it can serve in time', async (t) => {
  const { clock, follower } = await booted('1GiB')
  const [RATE, PATIENCE_MS, MEASURED_MS, GROUP] = [1000, 5000, 5000, 250]
  const log = follower.disk.log.log!
  const append = log.append.bind(log)
  let freeMs = 0
  log.append = (state, entries, ...rest) => {
    freeMs = Math.max(freeMs, clock.monotonicMs()) + (entries.length * 1000) / RATE
    return sleep(clock, freeMs - clock.monotonicMs()).then(() => append(state, entries, ...rest))
  }
  let successes = 0
  const write = (): void => {
    const caller = { canceled: false }
    let left = GROUP
    const timer = clock.after(PATIENCE_MS, () => {
      caller.canceled = true
      write()
    })
    void burst(follower, GROUP, 1, caller, () => {
      if (caller.canceled) return
      successes++
      if (--left > 0) return
      timer.cancel()
      write()
    })
  }
  for (let ms = 0; ms < PATIENCE_MS; ms += (1000 * GROUP) / (2 * RATE)) clock.after(ms, write)
  await clock.advance(2 * PATIENCE_MS)
  successes = 0
  await clock.advance(MEASURED_MS)
  t.ok(successes > (0.7 * RATE * MEASURED_MS) / 1000, `${successes} successes`)
})
