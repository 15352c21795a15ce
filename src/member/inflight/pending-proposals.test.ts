import t from 'tap'
import { NO_TERM, term } from '../../base/index.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { errors } from '../../proto/index.ts'
import { PendingProposals } from './pending-proposals.ts'
import { Told } from '#support/member.ts'

const OUTCOME = { response: undefined, status: undefined, swept: undefined }
const data = (text: string) => Buffer.from(text)
const open = (countMax = 100, bytesMax = 1000, nowMs = () => 0) =>
  new PendingProposals({ timeoutMs: 100, countMax, bytesMax, nowMs })
/** Hands over the waiting proposals and returns their texts; undefined when there were none. */
const give = (pending: PendingProposals, accept = true, boundTo = 1): string | undefined => {
  let given: string | undefined
  pending.handOver((batch) => {
    given = batch.map((bytes) => Buffer.from(bytes).toString()).join()
    return accept ? term(boundTo) : undefined
  })
  return given
}
const cause = (startedMs: number, taken: boolean) => ({ code: 14, message: `${startedMs} ${taken}` }) as const

t.test('each proposal gets one result: applied, failed or expired', async (t) => {
  const pending = open()
  const told = [new Told(), new Told(), new Told()] as const
  for (const [i, one] of told.entries()) pending.add(BigInt(i), data('x'), one, i)
  t.equal(pending.resolve(0n, OUTCOME), true)
  t.equal(pending.resolve(0n, OUTCOME), false)
  pending.fail(0n, errors.timeout)
  pending.fail(1n, errors.stopped)
  t.equal(pending.resolve(9n, OUTCOME), false, 'an id of somebody else')
  t.equal(pending.expire(500, cause), 1)
  t.equal(pending.expire(1000, cause), 0)
  pending.failAll(errors.stopped)
  t.same(
    told.map(({ answers }) => answers),
    [['ok'], [errors.stopped.message], ['2 false']],
  )
  t.same([pending.count, pending.bytes], [0, 0])
})

t.test('proposals expire by age, also after completed ones', async (t) => {
  const pending = open()
  const told = Array.from({ length: 6 }, () => new Told())
  for (const [i, one] of told.entries()) pending.add(BigInt(i), data('x'), one, i * 10)
  give(pending)
  pending.resolve(0n, OUTCOME)
  pending.resolve(2n, OUTCOME)
  t.equal(pending.expire(109, cause), 0)
  t.equal(pending.expire(110, cause), 1)
  t.equal(pending.expire(139, cause), 1)
  t.same(
    told.map(({ last }) => last),
    ['ok', '10 true', 'ok', '30 true', undefined, undefined],
  )
  t.equal(pending.count, 2)
})

t.test('the cause of a timeout depends on whether consensus accepted the proposal', async (t) => {
  const pending = open()
  const told = [new Told(), new Told(), new Told()] as const
  pending.add(1n, data('a'), told[0], 1)
  give(pending)
  pending.add(2n, data('b'), told[1], 2)
  give(pending, false)
  pending.add(3n, data('c'), told[2], 3)
  pending.expire(500, cause)
  t.same(
    told.map(({ last }) => last),
    ['1 true', '2 false', '3 false'],
  )
})

t.test('proposals form one batch in order of arrival, also after a refusal', async (t) => {
  const pending = open()
  const told = new Told()
  pending.add(1n, data('a'), told, 0)
  pending.add(2n, data('b'), told, 0)
  t.equal(give(pending, false), 'a,b')
  t.ok(pending.hasUnsent)
  pending.add(3n, data('c'), told, 0)
  t.equal(give(pending), 'a,b,c')
  t.notOk(pending.hasUnsent)
  t.equal(give(pending), undefined, 'nothing is given twice')
  t.equal(pending.count, 3, 'all wait for their results')
})

t.test('a proposal abandoned before raft accepts it is dropped', async (t) => {
  const pending = open()
  const told = new Told()
  pending.add(1n, data('a'), told, 0)
  pending.add(2n, data('b'), told, 50)
  pending.expire(120, cause)
  t.equal(give(pending), 'b')
  t.equal(pending.bytes, 1)
})

t.test('proposals added during a hand-over wait for the next one', async (t) => {
  const pending = open()
  const told = new Told()
  pending.add(1n, data('a'), told, 0)
  const batches: string[] = []
  const propose = (accept: boolean) => (batch: readonly Uint8Array[]) => {
    batches.push(batch.map((bytes) => Buffer.from(bytes).toString()).join())
    pending.add(2n + BigInt(batches.length), data('n'), told, 0)
    return accept ? term(1) : undefined
  }
  pending.handOver(propose(false))
  pending.handOver(propose(true))
  t.same(batches, ['a', 'a,n'])
  t.equal(give(pending), 'n')
})

t.test('proposals lost with their leader are proposed again, but none that may be in the log', async (t) => {
  const pending = open()
  const told = Array.from({ length: 7 }, () => new Told())
  const add = (id: number) => pending.add(BigInt(id), data(`${id}`), told[id]!, 0)
  for (const id of [0, 1, 2]) add(id)
  give(pending, true, 3)
  add(3)
  give(pending, true, NO_TERM)
  pending.resolve(0n, OUTCOME)
  pending.onApplied(1n)
  pending.onTermStart(term(3))
  t.equal(give(pending), undefined, 'the term to which they are bound has only begun')
  add(4)
  pending.onTermStart(term(4))
  t.equal(give(pending, true, 5), '2,4', 'not 1: it has been applied; not 3: nobody could tell')
  pending.onTermStart(term(5))
  add(5)
  pending.onInstalled()
  pending.onTermStart(term(6))
  t.equal(give(pending, true, 6), '5', 'a snapshot may hold what was taken before it')
  pending.expire(1000, cause)
  pending.onTermStart(term(9))
  t.equal(give(pending), undefined, 'nobody waits any more')
  t.same(told[4]!.answers, ['0 true'])
})

t.test('a proposal whose requester has canceled is proposed neither for the first time nor again', async (t) => {
  const pending = open()
  const [lost, accepted, unsent, wanted] = [new Told(), new Told(), new Told(), new Told()]
  pending.add(1n, data('lost'), lost, 0)
  pending.add(2n, data('accepted'), accepted, 0)
  give(pending)
  pending.add(3n, data('unsent'), Object.assign(unsent, { reason: errors.notLeader }), 0)
  pending.add(4n, data('wanted'), wanted, 0)
  lost.canceled = accepted.canceled = unsent.canceled = true
  pending.resolve(2n, OUTCOME)
  pending.onTermStart(term(2))
  t.equal(give(pending), 'wanted')
  t.same(
    [lost, accepted, unsent, wanted].map(({ answers }) => answers),
    [[errors.contextCanceled.message], ['ok'], [errors.notLeader.message], []],
  )
})

t.test('the stated order holds while terms end, logs are cut and requesters cancel', async (t) => {
  let overtaken = 0
  for (const seed of seedsToRun(50)) {
    const random = seededRandom(seed)
    const pending = open(10_000, 10_000)
    const told: Told[] = []
    /** Applied ids, and those that the current leader has accepted. */
    const log: number[] = []
    let accepted: number[] = []
    /** Length of the log when each proposal was added. */
    const addedAt: number[] = []
    let current = 1
    const apply = (count: number): void => {
      for (const id of accepted.splice(0, count))
        if (pending.resolve(BigInt(id), OUTCOME)) log.push(id)
        else t.fail(`seed ${seed}: ${id} is applied twice, or after it was refused`)
    }
    const propose = (batch: readonly Uint8Array[]) => {
      const ids = batch.map((bytes) => Number(Buffer.from(bytes).toString()))
      if (ids.some((id) => told[id]!.canceled)) t.fail(`seed ${seed}: a canceled proposal in ${ids.join()}`)
      accepted.push(...ids)
      return term(current)
    }
    const add = (): void => {
      addedAt.push(log.length)
      pending.add(BigInt(told.length), data(`${told.length}`), told[told.push(new Told()) - 1]!, 0)
    }
    add()
    for (let step = 0; step < 300; step++) {
      const kind = random.pick(['add', 'add', 'hand over', 'apply', 'cancel', 'elect'] as const)
      if (kind === 'add') add()
      else if (kind === 'hand over') pending.handOver(propose)
      else if (kind === 'apply') apply(random.below(3))
      else if (kind === 'cancel') random.pick(told.slice(-5)).canceled = true
      else {
        // The new leader takes proposals before its first entry is applied.
        apply(random.below(3))
        accepted = []
        current++
        if (random.chance(50)) pending.handOver(propose)
        pending.onTermStart(term(current))
      }
    }
    pending.handOver(propose)
    apply(Infinity)
    t.ok(
      told.every(({ canceled }, id) => canceled || log.includes(id)),
      `seed ${seed}: wanted proposals are applied`,
    )
    t.ok(
      log.every((id, i) => i >= addedAt[id]!),
      `seed ${seed}: after all that were applied before`,
    )
    overtaken += log.filter((id, i) => id < (log[i - 1] ?? 0)).length
  }
  if (hasFixedSeeds()) t.ok(overtaken > 0, 'pending proposals do overtake each other')
})

t.test('is full by number or by bytes until a proposal completes', async (t) => {
  const byCount = open(2)
  byCount.add(1n, data('a'), new Told(), 0)
  t.notOk(byCount.full)
  byCount.add(2n, data('a'), new Told(), 0)
  t.ok(byCount.full)
  byCount.resolve(1n, OUTCOME)
  t.notOk(byCount.full)
  const byBytes = open(100, 10)
  byBytes.add(1n, data('123456789'), new Told(), 0)
  t.notOk(byBytes.full)
  byBytes.add(2n, data('0'), new Told(), 0)
  give(byBytes)
  t.ok(byBytes.full, 'handed over is not ended')
  byBytes.expire(100, cause)
  t.notOk(byBytes.full)
})

t.test('a waiter may propose again while all proposals fail', async (t) => {
  const pending = open()
  const again = new Told()
  const first = { onApplied: () => undefined, onFailed: () => pending.add(9n, data('z'), again, 0) }
  pending.add(1n, data('a'), first, 0)
  pending.failAll(errors.stopped)
  pending.failAll(errors.stopped)
  t.same(again.answers, [errors.stopped.message])
})

t.test('proposals complete once in any order, and leave nothing behind', async (t) => {
  const pending = open(10_000)
  const random = seededRandom()
  const waiting = new Map<bigint, Told>()
  let id = 0n
  for (let step = 0; step < 5000; step++) {
    if (random.chance(50)) {
      id += BigInt(1 + random.below(3))
      const told = new Told()
      waiting.set(id, told)
      pending.add(id, data('x'), told, step)
    } else if (waiting.size > 0) {
      const [one, told] = random.pick([...waiting].slice(0, random.pick([1, 5, Infinity])))
      waiting.delete(one)
      if (!pending.resolve(one, OUTCOME) || pending.resolve(one, OUTCOME)) t.fail(`${one} is not told once`)
      if (told.answers.join() !== 'ok') t.fail(`${one}: ${told.answers}`)
    }
    if (pending.count !== waiting.size) t.fail(`${pending.count} instead of ${waiting.size}`)
    if (pending.count === 0 && pending.bytes !== 0) t.fail(`${pending.bytes} bytes of nothing`)
  }
  pending.failAll(errors.stopped)
  t.ok([...waiting.values()].every(({ answers }) => answers.length === 1))
  t.same([pending.count, pending.bytes], [0, 0])
})

t.test('proposals that fail before consensus takes them leave nothing queued', async (t) => {
  const pending = open()
  for (let i = 0; i < 50; i++) {
    pending.add(BigInt(i), data('x'), new Told(), i)
    pending.expire(i, cause)
  }
  pending.expire(149, cause)
  t.same([pending.count, pending.hasUnsent], [0, false])
})

t.test('a result that follows its entry later leaves the other proposals in flight', async (t) => {
  const pending = open()
  const told = [new Told(), new Told()] as const
  for (const [i, one] of told.entries()) pending.add(BigInt(i), data('x'), one, 0)
  give(pending)
  pending.onApplied(0n)
  pending.resolve(0n, OUTCOME)
  t.same([told[0].answers, pending.inFlightCount, pending.hasSent], [['ok'], 1, true])
})

t.test('the newest held proposals go first once one was applied for a caller that had gone', async (t) => {
  for (const canceled of [false, true]) {
    const pending = open()
    const first = new Told()
    pending.add(0n, data('a'), first, 0)
    give(pending)
    for (const id of [1n, 2n, 3n]) pending.add(id, data(String(id)), new Told(), 0, undefined, 'held')
    Object.assign(first, { canceled })
    pending.resolve(0n, OUTCOME)
    pending.waiting.release(() => true)
    t.equal(give(pending), canceled ? '3,2,1' : '1,2,3')
  }
})
