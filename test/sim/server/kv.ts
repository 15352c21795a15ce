// Carries out a request of the model as a call of the KV service, and records it in the ledger.

import { REDIRECT } from '#src/api/grpc/redirector.ts'
import { leaseId } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import type {
  Action,
  KeyRange,
  KeyValue,
  KvResponse,
  Operation,
  Put,
  Request,
  Result,
} from '../../stress/chaos/history.ts'
import { type CallOptions, type Client, KV, type Outcome } from './client.ts'
import { bytes, keyValueOf, nameOfValue } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const { Compare, CompareResult, CompareTarget, RequestOp, TxnRequest } = etcdserverpb
const { DeleteRangeRequest, PutRequest, RangeRequest } = etcdserverpb

/** Errors that promise that nothing has happened. The quota's is none: as in etcd, a write that exceeds it is kept. */
const REFUSAL =
  /^login: |no memory|no disk space|limit ".*" exceeded|too many requests|permission denied|auth token|auth store is old|not found|not supported for learner|proposal dropped|corrupt cluster|no connection available/
/** Members at which a client repeats a redirected call. */
const REPEATS_MAX = 5

/** An action of the model, with the bytes of a put. */
export type Step = Action & { readonly bytes?: Uint8Array }
export type Plan = Partial<Omit<Request, 'then' | 'otherwise'>> & {
  readonly steps: readonly Step[]
  readonly otherwise?: readonly Step[]
  /** Comparisons that are sent in place of `compare`, and mean the same. */
  readonly spelling?: etcdserverpb.Compare[] | undefined
  /** Sends the last step of each branch in a nested transaction, which repeats or negates `compare`. */
  readonly nesting?: 'same' | 'negated' | undefined
}

export const get = (range: KeyRange, revision = 0): Step => ({ type: 'get', ...range, revision })
export const remove = (range: KeyRange): Step => ({ type: 'delete', ...range })
export const prefix = (key: string): KeyRange => ({ key, end: `${key}~` })

/** Returns a put of a value that no other has, padded to `sizeBytes` with the byte `fill`. Every other one is blind. */
export function put(world: World, key: string, sizeBytes = 0, fill = 0x61, lease?: Put['lease']): Step {
  const head = `v${world.nextId()};`
  const value = Buffer.alloc(Math.max(sizeBytes, head.length), fill)
  value.write(head)
  return { type: 'put', key, value: nameOfValue(value), bytes: value, lease, isBlind: world.random.chance(50) }
}

export async function execute(
  world: World,
  client: Client,
  to: Machine,
  plan: Plan,
  options?: CallOptions,
): Promise<Outcome<KvResponse>> {
  const { steps, otherwise = [], compare, serializable = false } = plan
  const withoutBytes = ({ bytes: _, ...action }: Step): Action => action
  const operation: Operation = {
    id: world.nextId(),
    client: client.name,
    member: to.name,
    incarnation: to.incarnation,
    incarnationAtReturn: 0,
    request: { then: steps.map(withoutBytes), otherwise: otherwise.map(withoutBytes), compare, serializable },
    invokedMs: world.timeline.nowMs,
    returnedMs: Infinity,
    answer: undefined,
    failure: undefined,
    failedMs: undefined,
  }
  world.ledger.operations.push(operation)
  let outcome = await send(client, to, plan, options)
  for (let repeats = 0; outcome === REDIRECT.message && repeats < REPEATS_MAX; repeats++) {
    world.count(steps.some(({ type }) => type !== 'get') ? 'redirected write' : 'redirected read')
    const endpoints = world.machines.filter(({ isReplica }) => !isReplica)
    to = endpoints[(endpoints.indexOf(to) + 1) % endpoints.length] ?? to
    Object.assign(operation, { member: to.name, incarnation: to.incarnation })
    outcome = await send(client, to, plan, options)
  }
  if (typeof outcome === 'string') Object.assign(operation, { failure: outcome, isRefused: REFUSAL.test(outcome) })
  else
    Object.assign(operation, { answer: outcome, returnedMs: world.timeline.nowMs, incarnationAtReturn: to.incarnation })
  world.onOperation(operation)
  return outcome
}

async function send(client: Client, to: Machine, plan: Plan, options?: CallOptions): Promise<Outcome<KvResponse>> {
  const { steps, otherwise = [], compare, serializable = false, spelling, nesting } = plan
  const opsOf = (list: readonly Step[]) => list.map((step) => opOf(step, serializable))
  if (compare === undefined && steps.length === 1) {
    const { requestPut, requestRange, requestDeleteRange } = opsOf(steps)[0]!
    const response =
      requestPut !== undefined
        ? await client.call(to, KV.put, requestPut, options)
        : requestRange !== undefined
          ? await client.call(to, KV.range, requestRange, options)
          : await client.call(to, KV.deleteRange, requestDeleteRange!, options)
    if (typeof response === 'string') return response
    return { revision: response.header!.revision, succeeded: true, results: [resultOf(response)] }
  }
  const request = messageOf(TxnRequest, { success: opsOf(steps), failure: opsOf(otherwise) })
  if (compare !== undefined) {
    const same = messageOf(Compare, {
      target: CompareTarget.MOD,
      key: bytes(compare.key),
      modRevision: compare.modRevision,
    })
    request.compare = spelling ?? [same]
    if (nesting !== undefined) {
      const inner = nesting === 'same' ? same : messageOf(Compare, { ...same, result: CompareResult.NOT_EQUAL })
      request.success = nestLast(request.success, inner, nesting === 'same')
      request.failure = nestLast(request.failure, inner, nesting !== 'same')
    }
  }
  const response = await client.call(to, KV.txn, request, options)
  if (typeof response === 'string') return response
  return { revision: response.header!.revision, succeeded: response.succeeded, results: resultsOf(response) }
}

/** Moves the last operation into a nested transaction. All comparisons see the state before the first write. */
function nestLast(ops: etcdserverpb.RequestOp[], compare: etcdserverpb.Compare, holds: boolean) {
  const requestTxn = messageOf(TxnRequest, { compare: [compare], [holds ? 'success' : 'failure']: ops.slice(-1) })
  return [...ops.slice(0, -1), messageOf(RequestOp, { requestTxn })]
}

/** Returns comparisons of other targets and operators that hold exactly while `key` is as `found`. */
export function spell(random: SeededRandom, key: string, found: KeyValue | undefined): etcdserverpb.Compare[] {
  const { createRevision = 0, modRevision = 0, version = 0 } = found ?? {}
  const compare = (target: number, fields: Partial<etcdserverpb.Compare>) =>
    messageOf(Compare, { key: bytes(key), target, ...fields })
  return random.chance(50)
    ? [compare(CompareTarget.CREATE, { createRevision }), compare(CompareTarget.VERSION, { version })]
    : [
        compare(CompareTarget.MOD, { modRevision: modRevision - 1, result: CompareResult.GREATER }),
        compare(CompareTarget.MOD, { modRevision: modRevision + 1, result: CompareResult.LESS }),
      ]
}

function opOf(step: Step, serializable: boolean): etcdserverpb.RequestOp {
  const key = bytes(step.key)
  if (step.type === 'put') {
    const lease = step.lease === 'kept' ? { ignoreLease: true } : { lease: leaseId(BigInt(step.lease ?? 0)) }
    const requestPut = messageOf(PutRequest, { key, value: step.bytes!, prevKv: step.isBlind !== true, ...lease })
    return messageOf(RequestOp, { requestPut })
  }
  const rangeEnd = bytes(step.end ?? '')
  return step.type === 'get'
    ? messageOf(RequestOp, {
        requestRange: messageOf(RangeRequest, { key, rangeEnd, revision: step.revision, serializable }),
      })
    : messageOf(RequestOp, { requestDeleteRange: messageOf(DeleteRangeRequest, { key, rangeEnd, prevKv: true }) })
}

const resultsOf = ({ responses }: etcdserverpb.TxnResponse): Result[] =>
  responses.flatMap(({ responseTxn, responsePut, responseRange, responseDeleteRange }) =>
    responseTxn === undefined
      ? [resultOf((responsePut ?? responseRange ?? responseDeleteRange)!)]
      : resultsOf(responseTxn),
  )

function resultOf(
  response: etcdserverpb.PutResponse | etcdserverpb.RangeResponse | etcdserverpb.DeleteRangeResponse,
): Result {
  const pairs =
    'kvs' in response ? response.kvs : 'prevKvs' in response ? response.prevKvs : [response.prevKv ?? []].flat()
  return pairs.map(keyValueOf)
}
