// The parts of node:buffer, node:crypto and node:zlib that src/kubernetes/ uses, for the browser. scripts/bundle/ui.mjs
// puts them in their place, and test/integration/ui/objects.test.ts compares the results with those of Node.js.

const lenient = new TextDecoder('utf-8', { ignoreBOM: true })
const strict = new TextDecoder('utf-8', { fatal: true })

/** Stand-in for `Buffer`. Its `from` is attached below, because the signature conflicts with `Uint8Array.from`. */
class Bytes extends Uint8Array {
  static byteLength(text: string): number {
    return new TextEncoder().encode(text).length
  }

  override toString(encoding = 'utf8'): string {
    if (encoding === 'utf8') return this.utf8Slice()
    if (encoding === 'latin1') return this.latin1Slice()
    if (encoding === 'base64') return btoa(this.latin1Slice())
    if (encoding === 'hex') return Array.from(this, (byte) => byte.toString(16).padStart(2, '0')).join('')
    throw new TypeError(`no stand-in for the encoding ${encoding}`)
  }

  utf8Slice(start?: number, end?: number): string {
    return lenient.decode(this.subarray(start, end))
  }

  latin1Slice(start?: number, end?: number): string {
    return Array.from(this.subarray(start, end), (byte) => String.fromCharCode(byte)).join('')
  }

  readDoubleLE(offset = 0): number {
    return new DataView(this.buffer, this.byteOffset, this.length).getFloat64(offset, true)
  }
}

function from(source: string | Uint8Array | ArrayBuffer, encodingOrOffset?: string | number, length?: number): Bytes {
  if (source instanceof Uint8Array) return new Bytes(source)
  if (typeof source !== 'string') return new Bytes(source, Number(encodingOrOffset ?? 0), length)
  if (encodingOrOffset === undefined) return new Bytes(new TextEncoder().encode(source))
  if (encodingOrOffset === 'latin1') return new Bytes(Array.from(source, (byte) => byte.charCodeAt(0)))
  throw new TypeError(`no stand-in for the encoding ${encodingOrOffset}`)
}

export const Buffer = Object.assign(Bytes, { from })

export const constants = { MAX_STRING_LENGTH: 2 ** 28 }

export function isUtf8(bytes: Uint8Array): boolean {
  try {
    strict.decode(bytes)
    return true
  } catch {
    return false
  }
}

/** Results of `inflateAhead`, keyed by the buffer of the compressed input. */
const inflated = new WeakMap<ArrayBufferLike, Uint8Array>()

/** Inflates up to `bytesMax` bytes for a later `inflateRawSync` to return. Browsers can inflate only asynchronously. */
export async function inflateAhead(stream: Uint8Array, bytesMax: number): Promise<void> {
  const content = new Uint8Array(bytesMax)
  let length = 0
  const write = (chunk: Uint8Array): void => {
    content.set(chunk, length)
    length += chunk.length
  }
  const chunks = new Blob([Uint8Array.from(stream)]).stream().pipeThrough(new DecompressionStream('deflate-raw'))
  await chunks.pipeTo(new WritableStream({ write })).then(
    () => inflated.set(stream.buffer, content.subarray(0, length)),
    () => inflated.delete(stream.buffer),
  )
}

export function inflateRawSync(stream: Uint8Array): Uint8Array {
  const content = inflated.get(stream.buffer)
  if (content === undefined) throw new RangeError('the stream is corrupt or too long')
  return content
}

export const randomBytes = (length: number): Bytes => crypto.getRandomValues(new Bytes(length))

/** The random digest that `createHmac` has assigned to each message, keyed by the message's hash. */
const digests = new Map<number, Bytes>()

/**
 * A fake HMAC: browsers have no synchronous one, and none at all without TLS. It serves only the placeholders of masked
 * secrets, which must be equal for equal secrets and reveal nothing. So each new message gets random bytes.
 */
export function createHmac(_algorithm: string, key: Uint8Array) {
  // FNV-1a.
  const mix = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x01000193)
  let fingerprint = key.reduce(mix, 0)
  const hmac = {
    update(message: string | Uint8Array) {
      fingerprint = from(message).reduce(mix, fingerprint)
      return hmac
    },
    digest(encoding: string): string {
      const digest = digests.get(fingerprint) ?? randomBytes(32)
      digests.set(fingerprint, digest)
      return digest.toString(encoding)
    },
  }
  return hmac
}
