// Compares random histories with etcd 3.7, in the same order: every response must be equal.
//
//   SEEDS=2 OPERATIONS=2000   number of new histories, and of operations in each
//   SHRINK_SECONDS=60                       time limit for shrinking a history with a difference
//   QUORATE_SUBJECT=reference               real etcd on both sides: tests the suite itself
//
// Needs: etcd 3.7
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { GrpcClient, type Outcome } from '../../support/grpc-client.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { show } from '../../support/show.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { subjectKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { difference } from './compare.ts'
import { eventHistory } from './event-history.ts'
import { Generator, newWorld, type World } from './generator.ts'
import { GrpcSide, runHistory, type Divergence, type Side } from './history.ts'
import { withoutKeysOnlyLeases } from './known-deltas.ts'
import { showOperation, write, type Operation } from './operation.ts'
import { shrink } from './shrink.ts'

const operationCount = Number(process.env.OPERATIONS ?? 2000)
const seeds = [...new Set(seedsToRun(3))]
const shrinkMs = Number(process.env.SHRINK_SECONDS ?? 60) * 1000
const HASH_POINTS = 20
/** Maximum number of printed calls of a shrunk history. */
const SHOWN_MAX = 40
/** Fast elections, and no fsync: the histories need neither. */
const FLAGS = ['--unsafe-no-fsync', ...QUICK_START]

/** Starts a pair of fresh servers with a client each. */
const openPair = async (workbench: Workbench, kind = subjectKind) => {
  const options = { version: '3.7', flags: FLAGS }
  const [reference, subject] = await Promise.all([
    workbench.start('reference', options),
    workbench.start(kind, options),
  ])
  return {
    reference: workbench.own(new GrpcClient(reference.endpoint)),
    subject: workbench.own(new GrpcClient(subject.endpoint)),
  }
}

function* drawn(seed: number, world: World): Generator_ {
  const generator = new Generator(seededRandom(seed), world, { isFor37: true })
  for (let i = 1; i <= operationCount; i++) {
    yield generator.next()
    if (i % Math.ceil(operationCount / HASH_POINTS) === 0) yield generator.hashKv('0')
  }
  yield write('KV/Put', { key: Buffer.from('end'), value: Buffer.from(String(seed)) })
  return undefined
}
type Generator_ = globalThis.Generator<Operation, undefined>

/** Runs a fixed list on a fresh pair. */
const replay = async (
  operations: readonly Operation[],
  wrap: (side: Side) => Side = (side) => side,
  kind = subjectKind,
): Promise<Divergence | undefined> => {
  const workbench = new Workbench()
  try {
    const pair = await openPair(workbench, kind)
    const list = operations.values() as unknown as Generator_
    return await runHistory(
      new GrpcSide(pair.reference),
      wrap(new GrpcSide(pair.subject)),
      list,
      withoutKeysOnlyLeases,
      newWorld(),
    )
  } finally {
    await workbench.close()
  }
}

/** Describes the difference, and a shorter history that leads to it. */
const report = async ({ operations, difference }: Divergence): Promise<string[]> => {
  const divergesLast = async (list: readonly Operation[]): Promise<boolean> =>
    (await replay(list))?.operations.length === list.length
  const short = await shrink(operations, divergesLast, performance.now() + shrinkMs)
  return [
    ...difference.split('\n'),
    `asked:     ${showOperation(operations.at(-1)!)}`,
    `the same after ${short.length} calls${short.length > SHOWN_MAX ? ', the last of them' : ''}:`,
    ...short.slice(-SHOWN_MAX).map((operation) => `  ${showOperation(operation)}`),
  ]
}

for (const seed of seeds) {
  t.test(`seed ${seed}: equal responses, hashes and events`, async (t) => {
    const workbench = new Workbench(t)
    const { reference, subject } = await openPair(workbench)
    const world = newWorld()
    const operations = drawn(seed, world)
    const found = await runHistory(
      new GrpcSide(reference),
      new GrpcSide(subject),
      operations,
      withoutKeysOnlyLeases,
      world,
    )
    if (found !== undefined) {
      await workbench.close()
      t.fail(`call ${found.operations.length} was answered differently (again: SEED=${seed})`)
      for (const line of await report(found)) t.comment(line)
      return
    }
    const [expected, events] = await Promise.all(
      [reference, subject].map((client) => eventHistory(client, world.compacted, world.revision)),
    )
    t.ok(expected!.length > 0, 'there were events')
    const firstWrong = expected!.findIndex((event, i) => !isDeepStrictEqual(event, events![i]))
    t.equal(firstWrong, -1, `event ${firstWrong} of ${expected!.length}: ${show(events![firstWrong])}`)
    t.equal(events!.length, expected!.length, 'no event more')
  })
}

t.test('detects a single wrong response, and shrinks its history', async (t) => {
  /** Sets `more` in every range that found exactly two pairs. */
  const lying = (side: Side): Side => ({
    async answer(operation: Operation): Promise<Outcome<object>> {
      const outcome = await side.answer(operation)
      if (operation.method !== 'KV/Range' || !outcome.ok) return outcome
      const range = outcome.value as RangeResponse
      if (range.kvs.length === 2) range.more = !range.more
      return outcome
    },
  })
  const generator = new Generator(seededRandom(4711), newWorld())
  const list = Array.from({ length: 150 }, () => generator.next())
  // This tests the suite itself, so both servers are etcd, which starts faster.
  const replayLying = (operations: readonly Operation[]) => replay(operations, lying, 'reference')
  const found = await replayLying(list)
  t.match(found?.difference, /more/)
  t.ok(found !== undefined && found.operations.length > 10, 'not found at once')
  // Each attempt starts two servers, so the search ends at the goal. A deadline would measure the machine.
  const goal = 40
  let shortest = Infinity
  const diverges = async (shorter: readonly Operation[]): Promise<boolean> => {
    if (shortest <= goal || (await replayLying(shorter))?.operations.length !== shorter.length) return false
    shortest = shorter.length
    return true
  }
  const short = await shrink(found!.operations, diverges, Infinity)
  t.ok(short.length <= goal, `${short.length} calls are left`)
})

t.test('remaining TTLs may differ by a few seconds, however old the lease is', async (t) => {
  const operation = write('Lease/LeaseTimeToLive', { ID: '1' })
  const left = (TTL: number): Outcome<object> => ({
    ok: true,
    value: { TTL: String(TTL), grantedTTL: '100', keys: [] },
  })
  for (let TTL = 100; TTL > 80; TTL--) t.equal(difference(operation, left(TTL), left(TTL - 1)), undefined)
  t.match(difference(operation, left(90), left(84)), /TTL/)
  t.match(difference(operation, left(100), left(101)), /TTL/, 'more than was granted')
})

t.comment(`note: seeds ${seeds.join(' ')}, ${operationCount} calls each, subject ${subjectKind}`)
