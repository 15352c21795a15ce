// `-w simple`, the default.

import { equalBytes, prefixEndBytes, printableValue } from '../../../../base/index.ts'
import { authpb, decodeKeyValue, etcdserverpb as pb, type mvccpb, decodeLosslessText } from '../../../../proto/index.ts'
import {
  type Lines,
  type PrintOptions,
  type Printer,
  lazyFlatMap,
  eventsOf,
  leaseText,
  enumValueName,
  eventTypeText,
} from './result.ts'
import { rowPrinter } from './table.ts'

const { READ, WRITE, READWRITE } = authpb.PermissionType

/** Returns the key and the value of an encoded KeyValue; nothing without one. */
function pair(encoded: Uint8Array | undefined, { isHex, isEscaped }: PrintOptions): (string | Uint8Array)[] {
  if (encoded === undefined) return []
  const { key, value } = decodeKeyValue(encoded)
  if (isHex) return [key, value].map((bytes) => Buffer.from(bytes).toString('hex').replace(/../g, '\\x$&'))
  return isEscaped ? [printableValue(key), printableValue(value)] : [key, value]
}

const got = ({ kvs }: pb.RangeResponse, options: PrintOptions, isValueOnly = false): Lines =>
  lazyFlatMap(kvs, (kv) => pair(kv, options).slice(isValueOnly ? 1 : 0))

const put = ({ prevKv }: pb.PutResponse, options: PrintOptions): Lines => ['OK', ...pair(prevKv, options)]

function* deleted({ deleted, prevKvs }: pb.DeleteRangeResponse, options: PrintOptions): Lines {
  yield String(deleted)
  for (const kv of prevKvs) yield* pair(kv, options)
}

export const eventLines = (event: mvccpb.Event, options: PrintOptions): Lines => [
  eventTypeText(event),
  ...pair(event.prevKv, options),
  ...pair(event.kv, options),
]

export const rangeText = (key: Uint8Array, rangeEnd: Uint8Array): string =>
  `[${decodeLosslessText(key)}, ${decodeLosslessText(rangeEnd) === '\0' ? '<open ended>' : `${decodeLosslessText(rangeEnd)})`}`

function permissionLine({ key, rangeEnd }: authpb.Permission): string {
  if (rangeEnd.length === 0) return `\t${decodeLosslessText(key)}`
  const isPrefix = key.length > 0 && equalBytes(prefixEndBytes(key), rangeEnd)
  return `\t${rangeText(key, rangeEnd)}${isPrefix ? ` (prefix ${decodeLosslessText(key)})` : ''}`
}

export const simple: Printer = {
  ...rowPrinter((_, rows) => rows.map((row) => row.join(', '))),
  get: ({ response, isValueOnly }, options) => got(response, options, isValueOnly),
  put: ({ response }, options) => put(response, options),
  del: ({ response }, options) => deleted(response, options),
  *txn({ response }, options) {
    yield response.succeeded ? 'SUCCESS' : 'FAILURE'
    for (const { responseRange, responsePut, responseDeleteRange } of response.responses) {
      yield ''
      if (responseRange) yield* got(responseRange, options)
      if (responsePut) yield* put(responsePut, options)
      if (responseDeleteRange) yield* deleted(responseDeleteRange, options)
    }
  },
  watch: ({ response }, options) => lazyFlatMap(eventsOf(response), (event) => eventLines(event, options)),
  grant: ({ response: { id, ttl } }) => [`lease ${leaseText(id)} granted with TTL(${ttl}s)`],
  keepAlive: ({ response: { id, ttl } }) => [`lease ${leaseText(id)} keepalived with TTL(${ttl})`],
  timeToLive: ({ response: { id, ttl, grantedTtl, keys }, withKeys }, { isEscaped }) => {
    if (grantedTtl === 0 && ttl === -1) return [`lease ${leaseText(id)} already expired`]
    const attached = withKeys
      ? `, attached keys([${keys.map(isEscaped ? printableValue : decodeLosslessText).join(' ')}])`
      : ''
    return [`lease ${leaseText(id)} granted with TTL(${grantedTtl}s), remaining(${ttl}s)${attached}`]
  },
  leases: ({ response: { leases } }) => [`found ${leases.length} leases`, ...leases.map(({ id }) => leaseText(id))],
  alarms: ({ response }) =>
    response.alarms.map(({ memberId, alarm }) =>
      [memberId !== 0n && `memberID:${memberId}`, alarm !== 0 && `alarm:${enumValueName(pb.AlarmType, alarm)}`]
        .filter(Boolean)
        .join(' '),
    ),
  role: ({ name, response: { perm } }) => {
    const allowing = (type: number): string[] =>
      name === 'root' && perm.length === 0
        ? ['\t[, <open ended>']
        : perm.filter(({ permType }) => permType === type || permType === READWRITE).map(permissionLine)
    return [`Role ${name}`, 'KV Read:', ...allowing(READ), 'KV Write:', ...allowing(WRITE)]
  },
  roles: ({ response }) => response.roles,
  change: ({ lines }) => lines,
  revoke: ({ lines }) => lines,
  notice: ({ lines }) => lines,
  health: (items) =>
    items.flatMap(({ endpoint, took, error }) =>
      error === '' ? `${endpoint} is healthy: successfully committed proposal: took = ${took}` : [],
    ),
}
