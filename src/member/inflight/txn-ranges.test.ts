// Transactions logged without some of their ranges must look to their clients as if they were whole.
import assert from 'node:assert/strict'
import t from 'tap'
import { type ApplyOutcome, NEWEST_ETCD_MINOR, refusedOutcome as refusal } from '../../core/apply/index.ts'
import { RequestGenerator } from '#support/core/apply/generator.ts'
import { TestMachine, account, make, op, plain, request, stateOf } from '#support/core/apply.ts'
import { forSeeds, hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { ANONYMOUS, type Caller, noMetrics, type Status } from '../../env/index.ts'
import { HandClock, quickClock } from '#support/env.ts'
import { runStepsToEnd, type Store } from '../../core/mvcc/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { matches } from '#support/match.ts'
import { closeResponse, errors, etcdserverpb, membershippb } from '../../proto/index.ts'
import type { ProposalWaiter, ReadWaiter } from '../api.ts'
import { Reads } from '../reads.ts'
import { TxnRanges } from './txn-ranges.ts'

const SEEDS = hasFixedSeeds() ? 16 : 60
const STEPS = 120

const setUp = async (ver: string) => {
  const machine = await TestMachine.open(new MemoryBackend(), quickClock())
  const version = new etcdserverpb.InternalRaftRequest()
  version.clusterVersionSet = make(membershippb.ClusterVersionSetRequest, { ver })
  machine.apply(version)
  const logged: etcdserverpb.InternalRaftRequest[] = []
  const held: ReadWaiter[] = []
  const state = {
    beforeApply: (): void => undefined,
    /** Entries that this member applies only before it passes a barrier, or applies a later one. */
    unapplied: [] as etcdserverpb.InternalRaftRequest[],
    /** Error of barriers and proposals. */
    failure: undefined as Status | undefined,
  }
  const catchUp = (): void => state.unapplied.splice(0).forEach((one) => machine.apply(one))
  let client: ProposalWaiter
  const ranges = new TxnRanges({
    store: machine.store,
    alarms: machine.alarms,
    authStore: machine.authStore,
    permissions: machine.machine.permissions,
    reads: new Reads({
      store: machine.store,
      permissions: machine.machine.permissions,
      metrics: noMetrics,
      clock: new HandClock(),
    }),
    runner: { run: (steps, done) => done!(runStepsToEnd(steps)) },
    barrier: { wait: (waiter) => void held.push(waiter) },
    refuse: (status, _one, _caller, waiter) => waiter.onFailed(status),
    submit: (one, caller, waiter) => {
      assert(waiter.peer === client.peer && waiter.canceled === client.canceled, 'the proposal has lost its client')
      if (state.failure !== undefined) return waiter.onFailed(state.failure)
      logged.push(one)
      catchUp()
      state.beforeApply()
      const user = caller.kind === 'user' ? ([caller.name, caller.authRevision] as const) : undefined
      waiter.onApplied(machine.apply(one, 1, user))
    },
  })
  const propose = (one: etcdserverpb.InternalRaftRequest, caller: Caller = ANONYMOUS): ApplyOutcome | undefined => {
    let answer: ApplyOutcome | undefined
    const onFailed = (status: Status): void => void (answer = { response: undefined, status, swept: undefined })
    const canceled = state.failure === errors.contextCanceled
    client = { peer: 'a', canceled, onApplied: (outcome) => void (answer = outcome), onFailed }
    ranges.propose(one, caller, client)
    catchUp()
    for (const waiter of held.splice(0)) {
      if (state.failure === undefined) waiter.onReady()
      else waiter.onFailed(state.failure)
    }
    return answer
  }
  return { machine, logged, propose, state }
}

/** Returns the set of pinned views that are not released. */
const openViewsOf = (store: Store): ReadonlySet<object> => {
  const [views, pin] = [new Set<object>(), store.pin.bind(store)]
  store.pin = (...args) => {
    const view = pin(...args)
    const release = view.release.bind(view)
    view.release = () => (views.delete(view), release())
    views.add(view)
    return view
  }
  return views
}

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))

t.test('clients see no difference between releases', async (t) => {
  let [answered, refused, shortened] = [0, 0, 0]
  for (const seed of seedsToRun(SEEDS)) {
    const random = seededRandom(seed)
    const generator = new RequestGenerator(random)
    const [isBehind, failurePercent] = [random.chance(50), random.pick([0, 20])]
    const whole = (await setUp('3.7.0')).machine
    const { machine, logged, propose, state } = await setUp('3.6.0')
    assert.equal(whole.membership.etcdMinorVersion, NEWEST_ETCD_MINOR)
    for (let step = 0; step < STEPS; step++) {
      const one = generator.next(whole.store.revision)
      const { txn } = one
      if (txn === undefined) {
        whole.apply(one)
        state.unapplied.push(one)
        // A member that has not applied a compaction or an alarm rightly answers as before it.
        if (!isBehind || (one.compaction ?? one.alarm) !== undefined)
          for (const entry of state.unapplied.splice(0)) machine.apply(entry)
        continue
      }
      state.failure = random.chance(failurePercent) ? random.pick([errors.timeout, errors.contextCanceled]) : undefined
      const expected = state.failure === undefined ? whole.apply(one) : refusal(state.failure)
      const found = propose(one)!
      if (expected.status === undefined) answered++
      else if (state.failure === undefined) refused++
      if (one.txn !== txn && logged.at(-1) === one) shortened++
      const isSame =
        textOf(stateOf(machine)) === textOf(stateOf(whole)) &&
        // The first of several errors may be another one.
        (expected.status === undefined ? textOf(plain(found)) === textOf(plain(expected)) : found.status !== undefined)
      if (isSame) continue
      t.same([plain(found), stateOf(machine)], [plain(expected), stateOf(whole)], `SEED=${seed} step ${step}`)
      t.fail(textOf(one))
      return
    }
  }
  if (hasFixedSeeds())
    t.ok(answered > SEEDS && refused > SEEDS && shortened > SEEDS, `${answered}, ${refused}, ${shortened}`)
})

t.test('no large range stays pinned, whichever branch runs or fails', () =>
  forSeeds(seedsToRun(hasFixedSeeds() ? 1 : 10), async (random) => {
    const { machine, propose, state } = await setUp('3.6.0')
    const views = openViewsOf(machine.store)
    for (const key of ['a', 'b']) machine.apply(request.put({ key, value: 'v'.repeat(40_000) }))
    const range = () => op.range({ key: 'a', rangeEnd: 'c', revision: random.pick([2, 3, 3, 3, 1000]) })
    const branch = () => [range(), op.put({ key: 'c', ignoreValue: random.chance(20) }), range()]
    for (let step = 0; step < 15; step++) {
      state.failure = random.chance(30) ? errors.timeout : undefined
      const compare = [{ key: 'a', version: random.below(2) }]
      closeResponse(propose(request.txn({ compare, success: branch(), failure: branch() }))!.response)
      assert.equal(views.size, 0)
    }
  }),
)

t.test('a revision that is compacted before the entry applies is answered all the same', async (t) => {
  const { machine, logged, propose, state } = await setUp('3.6.0')
  for (const value of ['1', '2', '3']) machine.apply(request.put({ key: 'a', value }))
  state.beforeApply = () => void machine.apply(request.compact(4))
  const put = op.put({ key: 'b' })
  const found = propose(request.txn({ success: [op.range({ key: 'a', revision: 2 }), put, op.range({ key: 'b' })] }))!
  t.same(plain(found), {
    revision: 5,
    succeeded: true,
    responses: [
      { revision: 4, count: 1, more: false, kvs: ['a=1 2/2/1'] },
      { revision: 5 },
      { revision: 5, count: 1, more: false, kvs: ['b= 5/5/1'] },
    ],
  })
  t.equal(logged[0]!.txn!.success.length, 2)
})

t.test('a range at revision -1 sees the writes before it', async (t) => {
  const { logged, propose } = await setUp('3.6.0')
  const found = propose(request.txn({ success: [op.put({ key: 'a' }), op.range({ key: 'a', revision: -1 })] }))!
  matches(t, plain(found), { responses: [{ revision: 2 }, { count: 1, kvs: ['a= 2/2/1'] }] })
  t.equal(logged[0]!.txn!.success[1]!.requestRange!.revision, 0)
})

t.test(
  'permissions for ranges are checked before the proposal, against the users and roles that the client may know',
  async (t) => {
    const { machine, logged, propose } = await setUp('3.6.0')
    for (const name of ['root', 'bob']) machine.apply(account.addUser(name, 'hash'))
    for (const role of ['root', 'r']) machine.apply(account.addRole(role))
    machine.apply(account.grantRole('root', 'root'))
    machine.apply(account.grantRole('bob', 'r'))
    machine.apply(account.grant('r', 2, 'b'))
    machine.apply(account.enable())
    const { revision } = machine.authStore
    const txn = (key: string) => request.txn({ success: [op.range({ key }), op.put({ key: 'b' })] })
    const bob = (authRevision: number): Caller => ({ kind: 'user', name: 'bob', authRevision })
    t.equal(propose(txn('a'), bob(revision))?.status, errors.permissionDenied)
    t.equal(propose(txn('b'), bob(revision - 1))?.status, errors.authRevisionOld)
    t.equal(logged.length, 0)
    t.equal(propose(txn('b'), bob(revision))?.status, undefined)
    t.equal(propose(txn('b'), bob(revision + 1))?.status, undefined, 'after the barrier')
    t.equal(machine.store.revision, 3)
  },
)

t.test('a full cluster refuses nested puts before they are logged', async (t) => {
  const { machine, logged, propose } = await setUp('3.5.0')
  const { AlarmAction, AlarmType } = etcdserverpb
  machine.apply(request.alarm({ action: AlarmAction.ACTIVATE, memberId: 5n as never, alarm: AlarmType.NOSPACE }))
  const nested = op.txn({ success: [op.put({ key: 'k' })] })
  t.equal(propose(request.txn({ success: [nested] }))?.status, errors.noSpace)
  t.equal(logged.length, 0)
})
