// Counts the bytes that JavaScript copies, checksums and allocates, and the raft messages that it sends, by wrapping
// Node.js' functions. It needs no help from the program, so it measures earlier releases too.
//
// Not counted: copies in native code (TLS, LevelDB, the kernel) and in loops over single bytes.

import { createRequire } from 'node:module'
import { Duplex } from 'node:stream'

export type ByteCount = 'bytes copied' | 'bytes checksummed' | 'bytes allocated' | 'peer messages' | 'peer bytes'

type Method = (this: Uint8Array, a?: unknown, b?: unknown, c?: unknown, d?: unknown) => unknown
/** Returns the bytes that a call has handled. */
type Measure = (result: unknown, a: unknown, b: unknown, c: unknown) => number

const lengthOf = (bytes: unknown): number => (bytes as ArrayLike<unknown>).length
const ofResult: Measure = lengthOf
const ofArgument: Measure = (_, a) => lengthOf(a)
const returned: Measure = (result) => result as number
/** An ArrayBuffer as argument gives a view, without a copy. */
const unlessView: Measure = (result, a) =>
  a instanceof ArrayBuffer || a instanceof SharedArrayBuffer ? 0 : lengthOf(result)

/**
 * Wraps the functions for the rest of the process. Call it before the program at `programPath` is loaded, which keeps
 * references to some of them.
 */
export function countBytes(programPath: string, add: (name: ByteCount, amount: number) => void): void {
  /** Node.js' functions call each other; only the outermost call counts. */
  let depth = 0
  const wrap = (owner: object, name: string, measure: Measure, ...counts: ByteCount[]): void => {
    const original = Reflect.get(owner, name) as Method
    const wrapper: Method = function (a, b, c, d) {
      let result: unknown
      depth++
      try {
        result = original.call(this, a, b, c, d)
      } finally {
        depth--
      }
      if (depth === 0) for (let i = 0; i < counts.length; i++) add(counts[i]!, measure(result, a, b, c))
      return result
    }
    Object.defineProperty(owner, name, { value: wrapper, writable: true, configurable: true })
  }
  const moved: Measure = (bytes, _, start, end) => ((end ?? lengthOf(bytes)) as number) - (start as number)

  wrap(createRequire(programPath)('@node-rs/crc32') as object, 'crc32c', ofArgument, 'bytes checksummed')
  wrap(Uint8Array.prototype, 'set', ofArgument, 'bytes copied')
  wrap(Uint8Array.prototype, 'copyWithin', moved, 'bytes copied')
  wrap(Uint8Array.prototype, 'slice', ofResult, 'bytes copied', 'bytes allocated')
  wrap(Buffer.prototype as object, 'copy', returned, 'bytes copied')
  wrap(Buffer.prototype as object, 'write', returned, 'bytes copied')
  wrap(Buffer.prototype as object, 'latin1Slice', ofResult, 'bytes copied')
  wrap(Buffer, 'concat', ofResult, 'bytes copied', 'bytes allocated')
  wrap(Buffer, 'from', unlessView, 'bytes copied', 'bytes allocated')
  wrap(Uint8Array, 'from', ofResult, 'bytes copied', 'bytes allocated')
  for (const name of ['alloc', 'allocUnsafe', 'allocUnsafeSlow']) wrap(Buffer, name, ofResult, 'bytes allocated')

  const Original = Uint8Array
  function Counted(source: ArrayBuffer, offset?: number, length?: number): Uint8Array {
    const bytes = new Original(source, offset, length)
    const size = depth === 0 ? unlessView(bytes, source, offset, length) : 0
    if (size > 0) add('bytes allocated', size)
    if (size > 0 && typeof source === 'object') add('bytes copied', size)
    return bytes
  }
  Counted.prototype = Original.prototype
  Reflect.set(globalThis, 'Uint8Array', Object.setPrototypeOf(Counted, Original))

  // A member dials only its peers, and sends raft messages only on connections that it has dialled.
  const lanes = new WeakMap<object, LaneReader | null>()
  const write = Reflect.get(Duplex.prototype, 'write') as Method
  const tapped: Method = function (chunk, encoding, done) {
    if (ArrayBuffer.isView(chunk)) {
      const bytes = chunk as Uint8Array
      if (!lanes.has(this)) lanes.set(this, PREFACE.every((byte, i) => byte === bytes[i]) ? new LaneReader() : null)
      const lane = lanes.get(this)
      if (lane) {
        add('peer messages', lane.read(bytes))
        add('peer bytes', bytes.length)
      }
    }
    return write.call(this, chunk, encoding, done)
  }
  Reflect.set(Duplex.prototype, 'write', tapped)
}

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const FRAME_HEAD_BYTES = 9
const DATA_FRAME = 0
const GRPC_PREFIX_BYTES = 5
/** Tag of the batch in a LaneFrame, and of each message in the batch (src/net/peer/frames.ts). */
const NESTED_TAG = 18

/** Finds the raft messages in the output of an HTTP/2 client with one stream. Allocates nothing, as that is measured. */
class LaneReader {
  /** The preface is skipped like the payload of a frame. */
  #headBytes = FRAME_HEAD_BYTES
  #frameLeft = PREFACE.length
  #isData = false
  #prefixBytes = 0
  #grpcLeft = 0
  #expected: 'batch tag' | 'batch length' | 'tag' | 'number' | 'message length' = 'batch tag'
  #varint = 0
  #shift = 0
  #skipBytes = 0
  #messages = 0

  /** Returns the number of messages that begin in `bytes`. */
  read(bytes: Uint8Array): number {
    this.#messages = 0
    for (let at = 0; at < bytes.length;) {
      if (this.#headBytes < FRAME_HEAD_BYTES) {
        const byte = bytes[at++]!
        if (this.#headBytes < 3) this.#frameLeft = this.#frameLeft * 256 + byte
        else if (this.#headBytes === 3) this.#isData = byte === DATA_FRAME
        this.#headBytes++
      } else {
        const end = Math.min(bytes.length, at + this.#frameLeft)
        if (this.#isData) this.#readData(bytes, at, end)
        this.#frameLeft -= end - at
        at = end
        if (this.#frameLeft === 0) this.#headBytes = 0
      }
    }
    return this.#messages
  }

  #readData(bytes: Uint8Array, at: number, end: number): void {
    while (at < end) {
      if (this.#prefixBytes < GRPC_PREFIX_BYTES) {
        this.#grpcLeft = this.#grpcLeft * 256 + bytes[at++]!
        this.#prefixBytes++
        this.#expected = 'batch tag'
      } else if (this.#skipBytes > 0) {
        const skipped = Math.min(this.#skipBytes, end - at)
        at += skipped
        this.#skipBytes -= skipped
        this.#grpcLeft -= skipped
      } else {
        this.#grpcLeft--
        this.#readField(bytes[at++]!)
      }
      if (this.#prefixBytes === GRPC_PREFIX_BYTES && this.#grpcLeft === 0) this.#prefixBytes = 0
    }
  }

  #readField(byte: number): void {
    if (this.#expected === 'batch tag') {
      if (byte === NESTED_TAG) this.#expected = 'batch length'
      else this.#skipBytes = this.#grpcLeft
    } else if (this.#expected === 'tag') this.#expected = byte === NESTED_TAG ? 'message length' : 'number'
    else {
      this.#varint |= (byte & 127) << this.#shift
      this.#shift += 7
      if (byte > 127) return
      if (this.#expected === 'message length') {
        this.#messages++
        this.#skipBytes = this.#varint
      }
      this.#varint = this.#shift = 0
      this.#expected = 'tag'
    }
  }
}
