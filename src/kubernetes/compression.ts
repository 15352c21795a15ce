// The frame in which an API server with --storage-compression-config stores an object (Kubernetes 1.38, KEP-6264).
// Source: format.go of the Go package k8s.io/apiserver/pkg/storage/value/compression.
//
//   offset  bytes
//   0       4      "\0k8s"
//   4       1      algorithm: 0 for none, 1 for DEFLATE
//   5       4      CRC-32C of all other bytes, little-endian
//   9              none: the object. DEFLATE: the object's length as a varint, then a raw stream (RFC 1951)

import { inflateRawSync } from 'node:zlib'
import { startsWith } from './wire.ts'

export interface CompressionFrame {
  readonly isDeflated: boolean
  /** The object, or its DEFLATE stream; a view into the stored value. */
  readonly body: Uint8Array
  /** Length of the object, as the frame declares it. */
  readonly objectBytes: number
}

const MAGIC = Buffer.from('\0k8s')
const [ALGORITHM_AT, CHECKSUM_AT, HEADER_BYTES] = [4, 5, 9]
const [NONE, DEFLATE] = [0, 1]
/** The API server's own maximum. A frame that declares more is not inflated. */
const INFLATED_BYTES_MAX = (1536 - 64) * 1024
const LENGTH_BYTES_MAX = 3
const CHUNK_BYTES_MIN = 64

export const isCompressed = (value: Uint8Array): boolean => startsWith(value, MAGIC)

/** Reads a header in constant time, without testing the checksum. Undefined for other values and unknown algorithms. */
export function parseCompressionFrame(value: Uint8Array): CompressionFrame | undefined {
  if (!isCompressed(value) || value.length < HEADER_BYTES) return undefined
  const rest = value.subarray(HEADER_BYTES)
  if (value[ALGORITHM_AT] === NONE) return { isDeflated: false, body: rest, objectBytes: rest.length }
  const width = rest.subarray(0, LENGTH_BYTES_MAX).findIndex((byte) => byte < 0x80) + 1
  const objectBytes = rest.subarray(0, width).reduceRight((sum, byte) => sum * 0x80 + (byte & 0x7f), 0)
  const isValid = value[ALGORITHM_AT] === DEFLATE && objectBytes > 0 && objectBytes <= INFLATED_BYTES_MAX
  return isValid ? { isDeflated: true, body: rest.subarray(width), objectBytes } : undefined
}

/** Returns the content of a frame. Any other value, and a frame that cannot be read, is returned as it is. */
export function decompressed(value: Uint8Array): Uint8Array {
  const frame = parseCompressionFrame(value)
  if (frame === undefined || !hasValidChecksum(value)) return value
  const content = frame.isDeflated ? inflated(frame) : frame.body
  // The API server unwraps only one frame, so a frame within a frame counts as unreadable.
  return content?.length === frame.objectBytes && !isCompressed(content) ? content : value
}

function inflated({ body, objectBytes }: CompressionFrame): Uint8Array | undefined {
  try {
    return inflateRawSync(body, { maxOutputLength: objectBytes, chunkSize: objectBytes + CHUNK_BYTES_MIN })
  } catch {
    // The stream is corrupt, or longer than declared.
    return undefined
  }
}

/** Table for CRC-32C in plain JavaScript. The status page runs this code too, and cannot use the WAL's native CRC. */
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, crc) => {
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  return crc
})

function hasValidChecksum(frame: Uint8Array): boolean {
  let crc = -1
  for (let i = 0; i < frame.length; i++) {
    if (i < CHECKSUM_AT || i >= HEADER_BYTES) crc = CRC_TABLE[(crc ^ frame[i]!) & 0xff]! ^ (crc >>> 8)
  }
  return ~crc === new DataView(frame.buffer, frame.byteOffset).getInt32(CHECKSUM_AT, true)
}
