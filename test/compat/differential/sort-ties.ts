// Go's sort keeps equal elements in order only in small lists. So etcd promises no order among pairs with the same sort
// value and, with a limit, not even which of them are returned. Both responses are put into one order where that can
// happen.
import type { KeyValue, RangeResponse, TxnResponse } from '../../support/messages.ts'
import type { Operation } from './operation.ts'

interface RangeFields {
  readonly limit?: string
  readonly sort_target?: number
  readonly keys_only?: boolean
}

interface TxnFields {
  readonly success?: readonly OperationFields[]
  readonly failure?: readonly OperationFields[]
}

interface OperationFields {
  readonly request_range?: RangeFields
  readonly request_txn?: TxnFields
}

/** Go sorts lists up to this size by insertion, which keeps the order. */
const STABLE_MAX = 12
export const SORT_BY_VALUE = 4

/** Returns every range in the call, with its response. */
export const rangesOf = ({ method, request }: Operation, answer: object): [RangeFields, RangeResponse][] => {
  if (method === 'KV/Range') return [[request, answer as RangeResponse]]
  return method === 'KV/Txn' ? rangesOfTxn(request, answer as TxnResponse) : []
}

export const orderTies = (request: RangeFields, response: RangeResponse): void => {
  const { sort_target: target = 0, keys_only: keysOnly = false } = request
  if (target === 0 || Number(response.count) <= STABLE_MAX) return
  const sortValue = (pair: KeyValue): string => {
    if (target !== SORT_BY_VALUE) return [pair.version, pair.create_revision, pair.mod_revision][target - 1] ?? ''
    // The values are left out of the response, so ties cannot be determined, and all pairs count as tied.
    return keysOnly ? '' : pair.value.toString('latin1')
  }
  const tied = (a: KeyValue, b: KeyValue): boolean => sortValue(a) === sortValue(b)
  const last = response.kvs.at(-1)
  const ordered: KeyValue[] = []
  for (let start = 0; start < response.kvs.length;) {
    let end = start + 1
    while (end < response.kvs.length && tied(response.kvs[start]!, response.kvs[end]!)) end++
    const group = response.kvs.slice(start, end).sort((a, b) => Buffer.compare(a.key, b.key))
    // The limit may have cut this group: its members are random.
    ordered.push(...(response.more && tied(group[0]!, last!) ? group.map(anonymous) : group))
    start = end
  }
  response.kvs = ordered
}

/** Removes everything that distinguishes the pair from those it is tied with. */
const anonymous = (pair: KeyValue): KeyValue => ({
  ...pair,
  key: Buffer.from('(tied)'),
  value: Buffer.alloc(0),
  lease: '0',
  create_revision: '0',
  mod_revision: '0',
  version: '0',
})

const rangesOfTxn = (request: TxnFields, response: TxnResponse): [RangeFields, RangeResponse][] => {
  const operations = (response.succeeded ? request.success : request.failure) ?? []
  return operations.flatMap(({ request_range, request_txn }, i): [RangeFields, RangeResponse][] => {
    const answer = response.responses[i]
    if (request_range !== undefined && answer?.response_range) return [[request_range, answer.response_range]]
    if (request_txn !== undefined && answer?.response_txn) return rangesOfTxn(request_txn, answer.response_txn)
    return []
  })
}
