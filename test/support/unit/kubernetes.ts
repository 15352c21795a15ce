// Values in the storage formats that the API server of the tests is too old to write.
import { deflateRawSync } from 'node:zlib'
import { crc32c } from '@node-rs/crc32'

/** Returns a frame of storage compression around any body, with a valid checksum. */
export function framed(algorithm: number, body: Uint8Array): Buffer {
  const start = Buffer.from([0, ...Buffer.from('k8s'), algorithm])
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32LE(crc32c(Buffer.concat([start, body])))
  return Buffer.concat([start, checksum, body])
}

/** Returns a value as --storage-compression-config stores it. `declaredBytes` may lie. */
export function compressed(value: string | Uint8Array, declaredBytes = Buffer.byteLength(value)): Buffer {
  const length = []
  for (let rest = declaredBytes; rest > 0; rest >>>= 7) length.push((rest & 0x7f) | (rest > 0x7f ? 0x80 : 0))
  return framed(1, Buffer.concat([Buffer.from(length), deflateRawSync(value, { level: 1 })]))
}

/** Returns a map in self-described CBOR, with an apiVersion and `text`, of at most 23 bytes. */
export const inCbor = (text: string): Buffer =>
  Buffer.from(`\xd9\xd9\xf7\xa2\x44spec${String.fromCharCode(0x40 + text.length)}${text}\x4aapiVersion\x42v1`, 'latin1')
