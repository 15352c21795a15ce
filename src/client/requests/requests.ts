// Builds requests from the callers' options, and results from the responses. Single calls and transactions share this
// code.

import { etcdserverpb } from '../../proto/index.ts'
import type {
  Condition,
  Data,
  Guard,
  DeleteOptions,
  DeletePrefixOptions,
  DeleteResult,
  KeyValue,
  KeyValues,
  ListOptions,
  Operation,
  PutOptions,
  PutResult,
  Test,
} from '../api.ts'
import { EtcdError } from '../api/call-api.ts'
import { withCause } from '../link/causes.ts'
import type { UnaryCalls } from '../link/link.ts'
import { describe } from './arguments.ts'
import { checkCondition, checkCompareOperand, checkGuard, checkOperation } from './options.ts'
import {
  type KeyRange,
  bytesOf,
  keyValueOf,
  keyValuesOf,
  leaseOf,
  singleKeyRange,
  prefixToKeyRange,
  toKeyRange,
} from './data.ts'

const { CompareResult, CompareTarget, KVService, SortOrder, SortTarget } = etcdserverpb

const TARGETS: Readonly<Record<NonNullable<ListOptions['sortBy']>, number>> = {
  key: SortTarget.KEY,
  version: SortTarget.VERSION,
  createRevision: SortTarget.CREATE,
  modRevision: SortTarget.MOD,
  value: SortTarget.VALUE,
}
const RESULTS: Readonly<Record<string, number>> = {
  '=': CompareResult.EQUAL,
  '!=': CompareResult.NOT_EQUAL,
  '>': CompareResult.GREATER,
  '<': CompareResult.LESS,
}

export const rangeRequest = (keys: KeyRange, options: ListOptions = {}): etcdserverpb.RangeRequest => {
  const request = Object.assign(new etcdserverpb.RangeRequest(), keys)
  request.revision = options.revision ?? 0
  request.serializable = options.serializable ?? false
  const { limit = 0 } = options
  request.limit = Math.abs(limit) > Number.MAX_SAFE_INTEGER ? 0 : Math.floor(limit)
  request.keysOnly = options.keysOnly ?? false
  const { sortBy = 'key', descending = false } = options
  request.sortTarget = TARGETS[sortBy]
  // Ascending order by key is the default.
  if (descending) request.sortOrder = SortOrder.DESCEND
  else if (sortBy !== 'key') request.sortOrder = SortOrder.ASCEND
  return request
}

export const readRange = (
  channel: UnaryCalls,
  keys: KeyRange,
  options: ListOptions = {},
  countOnly = false,
): Promise<etcdserverpb.RangeResponse> => {
  const { signal, timeoutMs, serializable: local = false } = options
  const request = rangeRequest(keys, options)
  request.countOnly = countOnly
  return channel.unary(KVService, KVService.methods.range, request, { signal, timeoutMs, repeatable: true, local })
}

export const putRequest = (key: Data, value: Data, options: PutOptions = {}): etcdserverpb.PutRequest => {
  const request = new etcdserverpb.PutRequest()
  request.key = bytesOf(key)
  request.value = bytesOf(value)
  request.lease = leaseOf(options.lease)
  request.ignoreLease = options.keepLease ?? false
  request.ignoreValue = options.keepValue ?? false
  request.prevKv = options.previous ?? false
  return request
}

export const deleteRequest = (keys: KeyRange, options: DeleteOptions = {}): etcdserverpb.DeleteRangeRequest => {
  const request = Object.assign(new etcdserverpb.DeleteRangeRequest(), keys)
  request.prevKv = options.previous ?? false
  return request
}

/** @throws TypeError for an empty prefix, unless the options confirm it */
export const prefixRangeToDelete = (prefix: Data, { everything = false }: DeletePrefixOptions = {}): KeyRange => {
  if (bytesOf(prefix).length === 0 && !everything) {
    throw new TypeError('an empty prefix deletes all keys: say `everything: true` if that is meant')
  }
  return prefixToKeyRange(prefix)
}

export const toRequestOp = (operation: Operation): etcdserverpb.RequestOp => {
  if (typeof operation !== 'object' || operation === null)
    throw new TypeError(`an operation is an object, such as { get: key }, not ${describe(operation)}`)
  checkOperation(operation)
  const op = new etcdserverpb.RequestOp()
  if ('put' in operation) op.requestPut = putRequest(operation.put, operation.value, operation)
  else if ('get' in operation) op.requestRange = rangeRequest(singleKeyRange(operation.get), operation)
  else if ('getPrefix' in operation) op.requestRange = rangeRequest(prefixToKeyRange(operation.getPrefix), operation)
  else if ('getAll' in operation) op.requestRange = rangeRequest(toKeyRange(operation.getAll), operation)
  else if ('delete' in operation) op.requestDeleteRange = deleteRequest(singleKeyRange(operation.delete), operation)
  else if ('deletePrefix' in operation) {
    op.requestDeleteRange = deleteRequest(prefixRangeToDelete(operation.deletePrefix, operation), operation)
  } else if ('deleteAll' in operation) op.requestDeleteRange = deleteRequest(toKeyRange(operation.deleteAll), operation)
  else throw new TypeError('an operation is one of put, get, getPrefix, getAll, delete, deletePrefix and deleteAll')
  return op
}

/** Failure of a write whose `if` does not hold. */
export const conditionFailedError = (): EtcdError =>
  withCause(new EtcdError('FAILED_PRECONDITION', 'the condition of the write does not hold'), 'condition failed')

export const guardsToCompares = (guards: Guard | readonly Guard[] = []): etcdserverpb.Compare[] =>
  [guards].flat().flatMap(guardToCompares)

/**
 * Property of a lock or leadership: its key with the prefix of its namespace. The symbol is the same in all copies of
 * this package.
 */
export const WHOLE_KEY = Symbol.for('quorate.wholeKey')

/** Comparison of a `WHOLE_KEY`, to which no namespace adds its prefix. */
export class FenceCompare extends etcdserverpb.Compare {}

/** Creates a comparison for each property of the condition. */
export const guardToCompares = (guard: Guard): etcdserverpb.Compare[] => {
  checkGuard(guard)
  if (WHOLE_KEY in guard && 'ended' in guard) {
    const [compare] = guardToCompares({ key: guard[WHOLE_KEY] as Data, createRevision: guard.revision })
    return [Object.assign(new FenceCompare(), compare)]
  }
  const condition: Condition = 'ended' in guard ? { key: guard.key, createRevision: guard.revision } : guard
  checkCondition(condition)
  const { key, exists, value, version, createRevision, modRevision, lease } = condition
  const compares: etcdserverpb.Compare[] = []
  const compare = <T>(target: number, test: Test<T> | undefined, set: (to: etcdserverpb.Compare, value: T) => void) => {
    if (test === undefined) return
    const made = new etcdserverpb.Compare()
    const [sign, wanted] = signOf(test)
    const result = Object.hasOwn(RESULTS, sign) ? RESULTS[sign] : undefined
    if (result === undefined) throw new TypeError(`a comparison is one of =, !=, > and <, not ${sign}`)
    made.key = bytesOf(key)
    made.target = target
    made.result = result
    set(made, wanted)
    compares.push(made)
  }
  if (exists !== undefined) {
    compare<number>(CompareTarget.CREATE, exists ? { '!=': 0 } : 0, (to, wanted) => (to.createRevision = wanted))
  }
  compare<Data>(CompareTarget.VALUE, value, (to, wanted) => (to.value = bytesOf(wanted)))
  const compareNumber = (
    target: number,
    name: 'version' | 'createRevision' | 'modRevision',
    test: Test<number> | undefined,
  ): void =>
    compare<number>(target, test, (to, wanted) => {
      checkCompareOperand(name, wanted)
      to[name] = wanted
    })
  compareNumber(CompareTarget.VERSION, 'version', version)
  compareNumber(CompareTarget.CREATE, 'createRevision', createRevision)
  compareNumber(CompareTarget.MOD, 'modRevision', modRevision)
  compare<bigint>(CompareTarget.LEASE, lease, (to, wanted) => {
    checkCompareOperand('lease', wanted)
    to.lease = leaseOf(wanted)
  })
  if (compares.length === 0) throw new TypeError('a condition says something of its key')
  return compares
}

const signOf = <T>(test: Test<T>): readonly [string, T] => {
  if (typeof test !== 'object' || test === null || test instanceof Uint8Array) return ['=', test as T]
  const entries = Object.entries(test) as [string, T][]
  if (entries.length !== 1) throw new TypeError('a comparison has one sign')
  return entries[0]!
}

type Headed = { readonly header: etcdserverpb.ResponseHeader | undefined }
/** Responses within a transaction have no header of their own. */
export const revisionOf = ({ header }: Headed, outer = 0): number => header?.revision || outer

export const firstKeyValue = ({ kvs }: etcdserverpb.RangeResponse): KeyValue | undefined =>
  kvs[0] === undefined ? undefined : keyValueOf(kvs[0])

export const keyValuesIn = (response: etcdserverpb.RangeResponse, revision?: number): KeyValues =>
  keyValuesOf(response.kvs, revisionOf(response, revision), response.count)

export const putResult = (response: etcdserverpb.PutResponse, revision?: number): PutResult => ({
  revision: revisionOf(response, revision),
  previous: response.prevKv === undefined ? undefined : keyValueOf(response.prevKv),
})

export const deleteResult = (response: etcdserverpb.DeleteRangeResponse, revision?: number): DeleteResult => ({
  revision: revisionOf(response, revision),
  deleted: response.deleted,
  previous: response.prevKvs.map(keyValueOf),
})

export const txnOperationResult = (
  operation: Operation,
  response: etcdserverpb.ResponseOp,
  revision: number,
): PutResult | DeleteResult | KeyValue | KeyValues | undefined => {
  if (response.responsePut !== undefined) return putResult(response.responsePut, revision)
  if (response.responseDeleteRange !== undefined) return deleteResult(response.responseDeleteRange, revision)
  const range = response.responseRange ?? new etcdserverpb.RangeResponse()
  return 'get' in operation ? firstKeyValue(range) : keyValuesIn(range, revision)
}
