// Runs one history on two servers, one call at a time (adjacent reads together), up to the first difference.
import { status } from '@grpc/grpc-js'
import { CallFailure, type GrpcClient, type Outcome } from '../../support/grpc-client.ts'
import type { HashKVResponse, Header } from '../../support/messages.ts'
import { delay } from '../../support/wait.ts'
import { difference } from './compare.ts'
import { showOperation, type Operation } from './operation.ts'
import type { World } from './generator.ts'

/** Executes calls. A test checks the comparison itself with a side that returns wrong responses. */
export interface Side {
  answer(operation: Operation): Promise<Outcome<object>>
}

export interface Divergence {
  /** All calls sent; the last one had different responses. */
  readonly operations: readonly Operation[]
  readonly difference: string
}

/** Takes deliberate differences out of a response of the subject. */
export type Translate = (operation: Operation, outcome: Outcome<object>) => Outcome<object>

const READS_IN_FLIGHT_MAX = 16
/** Time limit for a background compaction, and interval of its checks. */
const COMPACTION_MS = 30_000
const COMPACTION_LOOK_MS = 10

export class GrpcSide implements Side {
  readonly #client: GrpcClient

  constructor(client: GrpcClient) {
    this.#client = client
  }

  async answer({ method, request }: Operation): Promise<Outcome<object>> {
    return method === 'Lease/LeaseKeepAlive' ? this.#renew(request) : this.#client.attempt(method, request)
  }

  async #renew(request: object): Promise<Outcome<object>> {
    try {
      const [answer] = await this.#client.collect<object>('Lease/LeaseKeepAlive', request)
      return { ok: true, value: answer ?? {} }
    } catch (error) {
      if (error instanceof CallFailure) return { ok: false, failure: error }
      throw error
    }
  }
}

/**
 * Sends `operations` (drawn one by one, so that the next can depend on earlier responses) to both sides. `world`
 * follows the reference's responses.
 */
export const runHistory = async (
  reference: Side,
  subject: Side,
  operations: Iterator<Operation, undefined>,
  translate: Translate,
  world: World,
): Promise<Divergence | undefined> => {
  const sent: Operation[] = []
  let ahead: Operation | undefined
  const draw = (): Operation | undefined => {
    const operation = ahead ?? operations.next().value
    ahead = undefined
    return operation
  }
  for (let first = draw(); first !== undefined; first = draw()) {
    const batch = [first]
    while (first.reads && batch.length < READS_IN_FLIGHT_MAX) {
      ahead = draw()
      if (ahead?.reads !== true) break
      batch.push(ahead)
      ahead = undefined
    }
    const answers = await Promise.all(batch.map((operation) => askBoth(operation, reference, subject)))
    for (const [i, operation] of batch.entries()) {
      const [expected, found] = answers[i]!
      sent.push(operation)
      mustBeThere(expected, operation)
      learn(world, operation, expected)
      const text = difference(operation, expected, translate(operation, found))
      if (text !== undefined) return { operations: sent, difference: text }
    }
  }
  return undefined
}

type Answers = readonly [Outcome<object>, Outcome<object>]

const askBoth = async (operation: Operation, reference: Side, subject: Side): Promise<Answers> => {
  const ask = () => Promise.all([reference.answer(operation), subject.answer(operation)])
  const deadline = performance.now() + COMPACTION_MS
  let answers: Answers = await ask()
  while (operation.method === 'Maintenance/HashKV' && countsApart(answers) && performance.now() < deadline) {
    await delay(COMPACTION_LOOK_MS)
    answers = await ask()
  }
  return answers
}

/**
 * Returns whether the hashes start from different compactions. A compaction stores the hash at its revision, counted
 * from the compaction before, when its pass is over; until then HashKV counts from the newest.
 */
const countsApart = (answers: Answers): boolean => {
  const [expected, found] = answers.map((outcome) =>
    outcome.ok ? (outcome.value as HashKVResponse).compact_revision : undefined,
  )
  return expected !== found
}

/** A reference that has ended (some requests cause that) returns nothing to compare. */
const mustBeThere = (outcome: Outcome<object>, operation: Operation): void => {
  if (outcome.ok || outcome.failure.code !== status.UNAVAILABLE) return
  throw new Error(`the reference is gone (${outcome.failure.details}) at ${showOperation(operation)}`)
}

const learn = (world: World, { method, request }: Operation, outcome: Outcome<object>): void => {
  if (!outcome.ok) return
  const { header } = outcome.value as { header?: Header }
  if (header !== undefined) world.revision = Math.max(world.revision, Number(header.revision))
  const { ID, revision } = request as { ID?: string; revision?: string }
  if (method === 'KV/Compact') world.compacted = Number(revision)
  if (method === 'Lease/LeaseGrant' && ID !== undefined) world.leases.add(ID)
  if (method === 'Lease/LeaseRevoke' && ID !== undefined) world.leases.delete(ID)
}
