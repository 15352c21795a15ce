// Compares the state machine with a list of all changes over random requests. The same entries must also give the same
// state wherever commits, crashes and restarts fall between them.
import t from 'tap'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import type { Random } from '../../env/index.ts'
import { MemoryBackend, sweep } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { etcdserverpb, membershippb } from '../../proto/index.ts'
import { Model } from '#support/core/apply/model.ts'
import { RequestGenerator } from '#support/core/apply/generator.ts'
import { TestMachine, account, dump, entry, plain, stateOf } from '#support/core/apply.ts'

const SEEDS = 48
const STEPS = 120

/** Compares by text: an assertion per step would take longer than the steps. */
const textOf = (value: unknown): string =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))

t.test('every response and the state agree with a list of all changes', async (t) => {
  let answered = 0
  const seeds = seedsToRun(SEEDS)
  for (const seed of seeds) {
    const random = seededRandom(seed)
    const generator = new RequestGenerator(random)
    const backend = new MemoryBackend()
    let machine = await TestMachine.open(backend, quickClock())
    const model = new Model()
    for (let step = 0; step < STEPS; step++) {
      const one = generator.next(model.revision)
      const expected = model.apply(one)
      const outcome = machine.apply(one)
      const answer = plain(outcome)
      if (outcome.status === undefined) answered++
      if (textOf(answer) !== textOf(expected) || !sameState(machine, model)) {
        const where = `SEED=${seed} step ${step}: ${textOf(one)}`
        t.same([answer, stateOf(machine)], [expected, model.state()], where)
        t.fail(where)
        return
      }
      if (random.below(20) === 0) await machine.commit()
      if (random.below(60) === 0) {
        await machine.commit()
        machine = await TestMachine.open(backend, quickClock())
      }
    }
  }
  // Neither refusals nor successes may dominate.
  const total = seeds.length * STEPS
  if (hasFixedSeeds()) t.ok(answered > total / 4 && answered < total * 0.9, `${answered} of ${total} succeeded`)
})

const sameState = (machine: TestMachine, model: Model): boolean => textOf(stateOf(machine)) === textOf(model.state())

/** The bytes of a request whose transaction lies `levels` transactions deep. */
function deepRequest({ header, txn }: etcdserverpb.InternalRaftRequest, levels: number): Uint8Array {
  const parts = [etcdserverpb.TxnRequestCodec.encode(txn!)]
  let { length } = parts[0]!
  const wrap = (tag: number): void => {
    const head = [tag]
    let rest = length
    for (; rest > 127; rest >>>= 7) head.push((rest & 127) | 128)
    parts.push(Uint8Array.from([...head, rest]))
    length += head.length + 1
  }
  for (let level = 0; level < levels; level++) {
    wrap(0x22) // RequestOp.request_txn
    wrap(0x12) // TxnRequest.success
  }
  wrap(0x32) // InternalRaftRequest.txn
  const rest = Object.assign(new etcdserverpb.InternalRaftRequest(), { header })
  return Buffer.concat([...parts.reverse(), etcdserverpb.InternalRaftRequestCodec.encode(rest)])
}

t.test('a transaction does the same however deep it lies in others', async (t) => {
  let refused = 0
  for (const seed of seedsToRun(Math.ceil(SEEDS / 30))) {
    const random = seededRandom(seed + 2_000_000)
    const generator = new RequestGenerator(random)
    const [flat, deep] = [0, 1].map(() => TestMachine.open(new MemoryBackend(), quickClock()))
    const machines = [await flat!, await deep!] as const
    for (let step = 0; step < STEPS; step++) {
      const one = generator.next(machines[0].store.revision)
      const { status } = machines[0].apply(one)
      if (one.txn === undefined) {
        machines[1].apply(one)
        continue
      }
      one.header!.id = BigInt(1_000_000 + step)
      machines[1].applyBytes(deepRequest(one, step % 50 === 0 ? 50_000 : 300 + random.below(300)))
      const where = `SEED=${seed} step ${step}: ${textOf(one)}`
      if (status !== undefined) refused++
      const found = [machines[1].results.get(one.header!.id)?.status, stateOf(machines[1])]
      const expected = [status, stateOf(machines[0])]
      if (textOf(found) === textOf(expected)) continue
      t.same(found, expected, where)
      return
    }
  }
  if (hasFixedSeeds()) t.ok(refused > SEEDS / 30, `${refused} refused`)
})

/** Applies the entries with random commits, restarts, and crashes that keep some of the batches. */
async function replay(
  entries: readonly Uint8Array[],
  random: Random,
): Promise<{ machine: TestMachine; crashes: number }> {
  let backend = new MemoryBackend()
  let machine = await TestMachine.open(backend, quickClock())
  let crashes = 0
  for (;;) {
    const from = machine.machine.applied.index
    // Entries are repeated from before the applied index, in batches of any size.
    let at = Math.max(0, from - random.below(4))
    let crashed = false
    while (at < entries.length && !crashed) {
      const size = 1 + random.below(12)
      machine.machine.applyAll(
        entries.slice(at, at + size).map((data, i) => entry(at + i + 1, data, 1 + Math.floor((at + i) / 50))),
      )
      at += size
      if (random.below(3) === 0) await machine.commit()
      crashed = random.below(12) === 0
    }
    if (!crashed) return { machine, crashes }
    crashes++
    const kept = random.below(backend.batches.length + 1)
    backend = backend.crashed(kept)
    machine = await TestMachine.open(backend, quickClock())
  }
}

/** A change of a few users and roles, so that changes interact. */
function authChange(random: Random): etcdserverpb.InternalRaftRequest {
  const [user, role, key] = [`u${random.below(3)}`, `r${random.below(3)}`, `k${random.below(3)}`]
  const changes = [
    () => account.addUser(user, 'x'),
    () => account.deleteUser(user),
    () => account.changePassword({ name: user, hashedPassword: 'eA==' }),
    () => account.addRole(role),
    () => account.deleteRole(role),
    () => account.grantRole(user, role),
    () => account.revokeRole(user, role),
    () => account.grant(role, random.below(3), key),
    () => account.revoke(role, key),
    () => (random.below(2) === 0 ? account.disable() : account.enable()),
  ]
  return changes[random.below(changes.length)]!()
}

function downgradeChange(random: Random): etcdserverpb.InternalRaftRequest {
  const request = new etcdserverpb.InternalRaftRequest()
  request.downgradeInfoSet = new membershippb.DowngradeInfoSetRequest()
  request.downgradeInfoSet.enabled = random.below(3) > 0
  request.downgradeInfoSet.ver = request.downgradeInfoSet.enabled ? `3.${random.below(9)}.0` : ''
  return request
}

t.test('the same entries give the same rows and hashes, whatever happens between them', async (t) => {
  let crashes = 0
  for (const seed of seedsToRun(Math.ceil(SEEDS / 3))) {
    const random = seededRandom(seed + 1_000_000)
    const generator = new RequestGenerator(random)
    const model = new Model()
    const entries: Uint8Array[] = []
    let downgradeTarget: string | undefined
    const log = (one: etcdserverpb.InternalRaftRequest): void => {
      one.header = new etcdserverpb.RequestHeader()
      one.header.username = 'root'
      one.header.authRevision = Number.MAX_SAFE_INTEGER
      entries.push(etcdserverpb.InternalRaftRequestCodec.encode(one))
    }
    for (const one of [account.addUser('root', 'x'), account.grantRole('root', 'root'), account.enable()]) log(one)
    for (let step = 0; step < STEPS; step++) {
      if (random.below(4) === 0) log(authChange(random))
      if (random.below(20) === 0) {
        const downgrade = downgradeChange(random)
        downgradeTarget = downgrade.downgradeInfoSet!.ver || undefined
        log(downgrade)
      }
      const one = generator.next(model.revision)
      model.apply(one)
      log(one)
    }
    const runs = [await replay(entries, random), await replay(entries, random)]
    const found: unknown[] = []
    for (const { machine, crashes: count } of runs) {
      crashes += count
      await machine.commit()
      const idle = machine.store.compact(-2).swept
      await sweep(machine.store, machine.backend, idle)
      await machine.commit()
      const hash = await machine.store.hashKv(0)
      found.push({ rows: await dump(machine.backend), hash, state: stateOf(machine) })
      t.equal(machine.membership.downgradeTarget, downgradeTarget, `SEED=${seed}`)
      await machine.store.close()
    }
    if (!t.same(found[0], found[1], `SEED=${seed}`)) return
    t.same((found[0] as { state: unknown }).state, model.state(), `SEED=${seed}`)
  }
  if (hasFixedSeeds()) t.ok(crashes > SEEDS / 3, `${crashes} crashes`)
})
