// Carries out a request of the model as a call of the KV service, and records it in the ledger.

import type { LeaseId } from '#src/base/index.js'
import { etcdserverpb, messageOf } from '#src/proto/index.js'
import type { Action, KeyRange, KvResponse, Operation, Request, Result } from '../../stress/chaos/history.js'
import { type CallOptions, type Client, KV, type Outcome } from './client.js'
import { bytes, keyValueOf, nameOfValue } from './ledger.js'
import type { Machine } from './machine.js'
import type { World } from './world.js'

const { Compare, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } = etcdserverpb

/** An action of the model, with the bytes and the lease of a put. */
export type Step = Action & { readonly bytes?: Uint8Array; readonly lease?: LeaseId }
export type Plan = Partial<Omit<Request, 'then' | 'otherwise'>> & {
  readonly steps: readonly Step[]
  readonly otherwise?: readonly Step[]
}

export const get = (range: KeyRange, revision = 0): Step => ({ type: 'get', ...range, revision })
export const remove = (range: KeyRange): Step => ({ type: 'delete', ...range })
export const prefix = (key: string): KeyRange => ({ key, end: `${key}~` })

/** Returns a put of a value that no other has, padded to `sizeBytes` with the byte `fill`. */
export function put(world: World, key: string, sizeBytes = 0, fill = 0x61, lease?: LeaseId): Step {
  const head = `v${world.nextId()};`
  const value = Buffer.alloc(Math.max(sizeBytes, head.length), fill)
  value.write(head)
  return { type: 'put', key, value: nameOfValue(value), bytes: value, ...(lease !== undefined && { lease }) }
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
  const outcome = await send(client, to, plan, options)
  if (typeof outcome === 'string') operation.failure = outcome
  else
    Object.assign(operation, { answer: outcome, returnedMs: world.timeline.nowMs, incarnationAtReturn: to.incarnation })
  world.onOperation(operation)
  return outcome
}

async function send(client: Client, to: Machine, plan: Plan, options?: CallOptions): Promise<Outcome<KvResponse>> {
  const { steps, otherwise = [], compare, serializable = false } = plan
  const success = steps.map((step) => opOf(step, serializable))
  if (compare === undefined && steps.length === 1) {
    const { requestPut, requestRange, requestDeleteRange } = success[0]!
    const response =
      requestPut !== undefined
        ? await client.call(to, KV.put, requestPut, options)
        : requestRange !== undefined
          ? await client.call(to, KV.range, requestRange, options)
          : await client.call(to, KV.deleteRange, requestDeleteRange!, options)
    if (typeof response === 'string') return response
    return { revision: response.header!.revision, succeeded: true, results: [resultOf(response)] }
  }
  const request = messageOf(TxnRequest, { success, failure: otherwise.map((step) => opOf(step, false)) })
  if (compare !== undefined)
    request.compare = [
      messageOf(Compare, { target: CompareTarget.MOD, key: bytes(compare.key), modRevision: compare.modRevision }),
    ]
  const response = await client.call(to, KV.txn, request, options)
  if (typeof response === 'string') return response
  const results = response.responses.map((op) =>
    resultOf((op.responsePut ?? op.responseRange ?? op.responseDeleteRange)!),
  )
  return { revision: response.header!.revision, succeeded: response.succeeded, results }
}

function opOf(step: Step, serializable: boolean): etcdserverpb.RequestOp {
  const key = bytes(step.key)
  if (step.type === 'put') {
    const lease = step.lease ?? (0n as LeaseId)
    return messageOf(RequestOp, { requestPut: messageOf(PutRequest, { key, value: step.bytes!, lease, prevKv: true }) })
  }
  const rangeEnd = bytes(step.end ?? '')
  return step.type === 'get'
    ? messageOf(RequestOp, {
        requestRange: messageOf(RangeRequest, { key, rangeEnd, revision: step.revision, serializable }),
      })
    : messageOf(RequestOp, { requestDeleteRange: messageOf(DeleteRangeRequest, { key, rangeEnd, prevKv: true }) })
}

function resultOf(
  response: etcdserverpb.PutResponse | etcdserverpb.RangeResponse | etcdserverpb.DeleteRangeResponse,
): Result {
  const pairs =
    'kvs' in response ? response.kvs : 'prevKvs' in response ? response.prevKvs : [response.prevKv ?? []].flat()
  return pairs.map(keyValueOf)
}
