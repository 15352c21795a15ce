// Transactions logged without some of their ranges must look to their clients as if they were whole.
import t from 'tap'
import { type ApplyOutcome, NEWEST_RELEASE } from '../../core/apply/index.js'
import { RequestGenerator } from '#support/core/apply/generator.js'
import { TestMachine, account, make, op, plain, request, stateOf } from '#support/core/apply.js'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.js'
import { ANONYMOUS, type Caller, noMetrics, type Status } from '../../env/index.js'
import { HandClock, quickClock } from '#support/env.js'
import { finish } from '../../core/mvcc/index.js'
import { MemoryBackend } from '#support/core/mvcc.js'
import { matches } from '#support/match.js'
import { errors, etcdserverpb, membershippb } from '../../proto/index.js'
import type { ReadWaiter } from '../api.js'
import { Reads } from '../reads.js'
import { TxnRanges } from './txn-ranges.js'

const SEEDS = 32
const STEPS = 120

const setUp = async (ver: string) => {
  const machine = await TestMachine.open(new MemoryBackend(), quickClock())
  const version = new etcdserverpb.InternalRaftRequest()
  version.clusterVersionSet = make(membershippb.ClusterVersionSetRequest, { ver })
  machine.apply(version)
  const logged: etcdserverpb.InternalRaftRequest[] = []
  const held: ReadWaiter[] = []
  const state = { beforeApply: (): void => undefined }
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
    runner: { run: (steps, done) => done!(finish(steps)) },
    barrier: { wait: (waiter) => void held.push(waiter) },
    submit: (one, caller, waiter) => {
      logged.push(one)
      state.beforeApply()
      const user = caller.kind === 'user' ? ([caller.name, caller.authRevision] as const) : undefined
      waiter.onApplied(machine.apply(one, 1, user))
    },
  })
  const propose = (one: etcdserverpb.InternalRaftRequest, caller: Caller = ANONYMOUS): ApplyOutcome | undefined => {
    let answer: ApplyOutcome | undefined
    const onFailed = (status: Status): void => void (answer = { response: undefined, status, swept: undefined })
    ranges.propose(one, caller, { onApplied: (outcome) => void (answer = outcome), onFailed })
    for (const waiter of held.splice(0)) waiter.onReady()
    return answer
  }
  return { machine, logged, propose, state }
}

const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))

t.test('clients see no difference between releases', async (t) => {
  let [answered, refused, shortened] = [0, 0, 0]
  for (const seed of seedsToRun(SEEDS)) {
    const generator = new RequestGenerator(seededRandom(seed))
    const whole = (await setUp('3.7.0')).machine
    const { machine, logged, propose } = await setUp('3.6.0')
    t.equal(whole.membership.release, NEWEST_RELEASE)
    for (let step = 0; step < STEPS; step++) {
      const one = generator.next(whole.store.revision)
      const expected = whole.apply(one)
      const { txn } = one
      const found = txn === undefined ? machine.apply(one) : propose(one)!
      if (txn !== undefined && expected.status === undefined) answered++
      if (txn !== undefined && expected.status !== undefined) refused++
      if (txn !== undefined && logged.at(-1)?.txn !== txn) shortened++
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
