// A compare-and-swap is applied without steps. Nothing but the time may tell it from any other transaction.
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { TestMachine, dump, op, request, stateOf } from '#support/core/apply.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { TxnExecutor } from './txn.ts'

const { AlarmAction, AlarmType } = etcdserverpb

/** Applies swaps and their near misses, and returns all that can be seen of them. */
async function run(seed: number): Promise<unknown> {
  const random = seededRandom(seed)
  const rarely = (): boolean => random.below(8) === 0
  const key = (): string => 'abc'[random.below(3)]!
  const machine = await TestMachine.open(new MemoryBackend(), quickClock(), { quotaBytes: seed % 3 ? Infinity : 1500 })
  machine.apply(request.grant(1n, 60))
  const outcomes = []
  for (let i = 0; i < 150; i++) {
    if (rarely()) machine.apply(request.delete({ key: key() }))
    if (rarely()) {
      const action = rarely() ? AlarmAction.ACTIVATE : AlarmAction.DEACTIVATE
      machine.apply(request.alarm({ action, memberId: 1n as never, alarm: AlarmType.NOSPACE }))
    }
    const field = ['version', 'createRevision', 'modRevision', 'value'] as const
    const target = random.below(4)
    const given = target === 3 ? 'v' : random.below(machine.store.revision + 1)
    const guard = {
      key: key(),
      rangeEnd: rarely() ? 'z' : '',
      target,
      result: random.below(4),
      [field[target]!]: given,
    }
    const lease = BigInt(random.below(3)) as never
    const put = { key: key(), value: 'v', lease, prevKv: rarely(), ignoreValue: rarely(), ignoreLease: rarely() }
    const failure = rarely() ? [op.put({ key: key() })] : [op.range({ key: guard.key })]
    const { status, response } = machine.apply(request.txn({ compare: [guard], success: [op.put(put)], failure }))
    outcomes.push({ status, response, counts: { ...machine.store.counts } })
  }
  await machine.commit()
  return { outcomes, state: stateOf(machine), rows: await dump(machine.backend) }
}

t.test('gives the responses, counters and rows of the steps', async (t) => {
  const { prototype } = TxnExecutor
  const trySwap = Object.getOwnPropertyDescriptor(prototype, 'trySwap')!.value as TxnExecutor['trySwap']
  t.teardown(() => void (prototype.trySwap = trySwap))
  for (const seed of seedsToRun(12)) {
    let swaps = 0
    prototype.trySwap = function (txn) {
      const outcome = trySwap.call(this, txn)
      if (outcome !== undefined) swaps++
      return outcome
    }
    const direct = await run(seed)
    t.ok(swaps > 0, `seed ${seed} has ${swaps} swaps without steps`)
    prototype.trySwap = () => undefined
    t.strictSame(direct, await run(seed), `seed ${seed}`)
  }
})
