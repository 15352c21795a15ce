// The methods that the load generators call, and their requests as bytes.
import { randomBytes } from 'node:crypto'

export const PUT = '/etcdserverpb.KV/Put'
export const TXN = '/etcdserverpb.KV/Txn'
export const RANGE = '/etcdserverpb.KV/Range'
export const RANGE_STREAM = '/etcdserverpb.KV/RangeStream'
export const GRANT = '/etcdserverpb.Lease/LeaseGrant'
export const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive'
export const WATCH = '/etcdserverpb.Watch/Watch'
export const LOCK = '/v3lockpb.Lock/Lock'
export const UNLOCK = '/v3lockpb.Lock/Unlock'

/** Longer than the window of any compression, so that values do not shrink. */
const noise = randomBytes(4 * 1024 * 1024)

/** Returns a value, another one for each `i`. */
export const bytesAt = (i, size = 256) => {
  const at = (i * 257) % (noise.length - size)
  return noise.subarray(at, at + size)
}

const varint = (value) => {
  const bytes = []
  let rest = value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128)
  bytes.push(rest)
  return Buffer.from(bytes)
}

const bytesField = (number, bytes) => Buffer.concat([Buffer.of(number * 8 + 2), varint(bytes.length), bytes])
const intField = (number, value) => Buffer.concat([Buffer.of(number * 8), varint(value)])

const varintSize = (value) => (value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x200000 ? 3 : 4)

/** Encodes a put in one allocation: load generators make tens of thousands a second. */
export const putRequest = (key, value) => {
  const bytes = Buffer.allocUnsafe(2 + varintSize(key.length) + key.length + varintSize(value.length) + value.length)
  writeBytesField(bytes, writeBytesField(bytes, 0, 0x0a, key), 0x12, value)
  return bytes
}

const writeBytesField = (out, pos, tag, value) => {
  out[pos++] = tag
  let rest = value.length
  for (; rest >= 128; rest >>>= 7) out[pos++] = (rest & 0x7f) | 0x80
  out[pos++] = rest
  out.set(value, pos)
  return pos + value.length
}

/** A transaction without conditions that makes these puts. */
export const txnOfPuts = (puts) => Buffer.concat(puts.map((put) => bytesField(2, bytesField(2, put))))

/** A transaction without conditions that reads these ranges. Concatenated transactions are one, with all operations. */
export const txnOfRanges = (ranges) => Buffer.concat(ranges.map((range) => bytesField(2, bytesField(1, range))))

export const leasedPutRequest = (key, value, lease) => Buffer.concat([putRequest(key, value), intField(3, lease)])

export const rangeRequest = (key, end) => Buffer.concat([bytesField(1, key), bytesField(2, end)])

/** A range of one key: without range_end, which etcd 3.5 takes for an open end when it is there and empty. */
export const singleRangeRequest = (key, serializable) =>
  Buffer.concat([bytesField(1, key), ...(serializable ? [intField(7, 1)] : [])])

/** Keys [key, end), by default from the newest revision on. */
export const watchCreateRequest = (key, end, from = 0) =>
  bytesField(1, Buffer.concat([bytesField(1, key), bytesField(2, end), ...(from > 0 ? [intField(3, from)] : [])]))

export const leaseGrantRequest = (id, ttlSeconds) => Buffer.concat([intField(1, ttlSeconds), intField(2, id)])

export const keepAliveRequest = (id) => intField(1, id)

export const lockRequest = (name, lease) => Buffer.concat([bytesField(1, Buffer.from(name)), intField(2, lease)])

export const unlockRequest = (name, lease) => bytesField(1, Buffer.from(`${name}/${lease.toString(16)}`))

/** Puts `value` if the version of `key` is below 2^31 (which it is), else reads it. */
export const guardedPut = (key, value) => {
  const compare = Buffer.concat([intField(1, 2), bytesField(3, key), intField(4, 2 ** 31 - 1)])
  return Buffer.concat([
    bytesField(1, compare),
    bytesField(2, bytesField(2, putRequest(key, value))),
    bytesField(3, bytesField(1, singleRangeRequest(key, false))),
  ])
}

const smallKey = (i) => Buffer.from(String(i % 100_000).padStart(16, 'k'))
export const smallPut = (i) => putRequest(smallKey(i), bytesAt(i))
export const smallGet = (i) => singleRangeRequest(smallKey(i), false)
