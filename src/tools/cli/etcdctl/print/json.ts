// `-w json`: what Go's encoding/json makes of etcd's structures.

import { bufferOf, hexId } from '../../../../base/index.ts'
import { decodeKeyValue, etcdserverpb as pb } from '../../../../proto/index.ts'
import {
  type HasResponseHeader,
  type PrintOptions,
  type PrinterOutput,
  type Printer,
  lazyFlatMap,
  eventsOf,
} from './result.ts'

/** Names of messages' fields in JSON, where they differ from ours. Those of a header are all in snake case. */
const NAMES: Readonly<Record<string, string>> = {
  id: 'ID',
  memberId: 'memberID',
  peerUrls: 'peerURLs',
  clientUrls: 'clientURLs',
}
const SNAKE_CASE = /^(?:create|mod|compact|hash)Revision$|^prevKv|^rangeEnd$|^response[A-Z]/
/** Fields that hold encoded KeyValues. */
const ENCODED = /^(?:kv|prevKv)s?$/

const isEmpty = (value: unknown): boolean => !value || (value as { length?: number }).length === 0

/** Converts a message to etcd's JSON field names, without zero values. Lists become generators, readable only once. */
function plain(value: unknown, hexIds = false, field = ''): unknown {
  if (Array.isArray(value)) return lazyFlatMap(value, (item) => [plain(item, hexIds, field)])
  if (value instanceof Uint8Array) return ENCODED.test(field) ? plain(decodeKeyValue(value)) : value
  if (typeof value === 'bigint' && hexIds) return hexId(value)
  if (typeof value !== 'object' || value === null) return value
  const nameOf = (name: string): string =>
    value instanceof pb.ResponseHeader || SNAKE_CASE.test(name)
      ? name.replace(/[A-Z]/g, '_$&').toLowerCase()
      : (NAMES[name] ?? name)
  const fields = Object.entries(value).filter(([, item]) => !isEmpty(item))
  const message = Object.fromEntries(fields.map(([name, item]) => [nameOf(name), plain(item, hexIds, name)]))
  return value instanceof pb.ResponseOp ? { Response: message } : message
}

const escaped = (character: string): string =>
  `\\u${(character >= '\ud800' ? 0xfffd : character.charCodeAt(0)).toString(16).padStart(4, '0')}`

const isNested = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !(value instanceof Uint8Array)

/** Serializes JSON in small pieces, because the whole text may exceed V8's limit on the length of a string. */
function* piecesOf(value: unknown): Generator<string> {
  if (!isNested(value)) {
    yield textOf(value)
    return
  }
  let separator = ''
  if (Symbol.iterator in value) {
    yield '['
    for (const item of value as Iterable<unknown>) {
      yield separator
      yield* piecesOf(item)
      separator = ','
    }
    yield ']'
    return
  }
  let text = '{'
  for (const [name, item] of Object.entries(value)) {
    text += `${separator}"${name}":`
    separator = ','
    if (isNested(item)) {
      yield text
      yield* piecesOf(item)
      text = ''
    } else text += textOf(item)
  }
  yield `${text}}`
}

function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return `"${bufferOf(value).toString('base64')}"`
  if (typeof value === 'string') {
    // The split puts at odd positions the characters that Go escapes differently from `JSON.stringify`.
    const parts = value.split(/([<>&\u2028\u2029\p{Cs}])/u)
    return `"${parts.map((part, i) => (i % 2 === 1 ? escaped(part) : JSON.stringify(part).slice(1, -1))).join('')}"`
  }
  return String(value)
}

const line = (value: unknown): PrinterOutput => ({ pieces: lazyFlatMap([piecesOf(value), ['\n']], (part) => part) })
const orNull = <T>(items: readonly T[]): readonly T[] | null => (items.length === 0 ? null : items)

/** `--hex` applies only to the responses about members. */
const message = ({ response }: { response: HasResponseHeader }, { isHex }: PrintOptions): PrinterOutput =>
  line(plain(response, isHex && 'members' in response))

/** Prints a lease response. In etcdctl's JSON, these have the header's fields at the top level. */
const flat = ({ header }: HasResponseHeader, fields: object): PrinterOutput =>
  line({ ...(plain(header) as object), ...fields })

export const json: Printer = {
  get: message,
  put: message,
  del: message,
  txn: message,
  members: message,
  alarms: message,
  role: message,
  roles: message,
  change: message,
  revoke: message,
  notice: message,
  watch: ({ response }) =>
    line({
      Header: plain(response.header) ?? null,
      Events: orNull(eventsOf(response).map((event) => plain(event))),
      CompactRevision: response.compactRevision,
      Canceled: response.canceled,
      Created: response.created,
      CancelReason: response.cancelReason,
    }),
  grant: ({ response }) => flat(response, { ID: response.id, TTL: response.ttl, Error: response.error }),
  keepAlive: ({ response }) => flat(response, { ID: response.id, TTL: response.ttl }),
  timeToLive: ({ response }) => {
    const { id, ttl, grantedTtl, keys } = response
    return flat(response, { id, ttl, 'granted-ttl': grantedTtl, keys: orNull(keys) })
  },
  leases: ({ response }) => flat(response, { leases: response.leases }),
  health: (items) =>
    line(
      orNull(items.map(({ endpoint, took, error }) => ({ endpoint, health: !error, took, ...(error && { error }) }))),
    ),
  status: (items) => line(orNull(items.map((item) => ({ Endpoint: item.endpoint, Status: plain(item.response) })))),
  hashes: (items) => line(orNull(items.map((item) => ({ Endpoint: item.endpoint, HashKV: plain(item.response) })))),
}
