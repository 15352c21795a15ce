// Entries of an encrypted log. A record of the type `sealedEntries` holds the entries of one append, because a call of
// the cipher costs far more than a small entry. Frames and checksums lie around the ciphertext, so torn writes and
// corruption are found as in a plain log. etcd refuses the type.
//
//   plain text, for each entry:  u32 little-endian size, Entry

import { type LogEntry, type Sealer, isSealed, sealerFor } from '../../env/index.ts'
import { MalformedRecord } from '../format/errors.ts'
import { RecordType, type RecordVisitor } from './frame.ts'
import { entrySize, putEntry } from '../format/messages.ts'
import type { RecordBuffer } from './record-buffer.ts'
import { THRESHOLDS } from '../thresholds.ts'

const CONTEXT = Buffer.from('log entries')
const SIZE_BYTES = 4

/** Collects entries for sealed records. Call `flush` before another record is added, and before a write. */
export class SealedEntries {
  readonly #sealer: Sealer
  readonly #records: RecordBuffer
  #entries: LogEntry[] = []
  #sizeBytes = 0

  constructor(sealer: Sealer, records: RecordBuffer) {
    this.#sealer = sealer
    this.#records = records
  }

  addEntry(entry: LogEntry): void {
    this.#entries.push(entry)
    this.#sizeBytes += SIZE_BYTES + entrySize(entry)
    if (this.#sizeBytes >= THRESHOLDS.sealedRecordBytes) this.flush()
  }

  flush(): void {
    if (this.#sizeBytes === 0) return
    const plain = Buffer.allocUnsafe(this.#sizeBytes)
    let pos = 0
    for (const entry of this.#entries) pos = putEntry(plain, plain.writeUInt32LE(entrySize(entry), pos), entry)
    this.#entries = []
    this.#sizeBytes = 0
    this.#records.addRaw(RecordType.sealedEntries, this.#sealer.seal(plain, CONTEXT))
  }
}

/**
 * Wraps `visitor` so that it sees each entry of an encrypted record as an ordinary entry record.
 * @throws KeyRefused while visiting
 */
export const decryptingVisitor = (visitor: RecordVisitor, sealer: Sealer | undefined, path: string): RecordVisitor => ({
  locate: (offset, crc) => visitor.locate?.(offset, crc),
  visit: (type, bytes, start, end) => {
    if (type !== RecordType.sealedEntries) return visitor.visit(type, bytes, start, end)
    const sealed = bytes.subarray(start, end)
    // The checksum does not cover a record's type, so corruption can make a plain record look encrypted. Check its
    // magic bytes first, so that it is reported as corrupt and not as needing a key.
    const plain = isSealed(sealed) ? sealerFor(path, sealer).open(sealed, CONTEXT, path) : undefined
    if (plain === undefined) throw new MalformedRecord('encrypted entries fail authentication')
    const sizes = new DataView(plain.buffer, plain.byteOffset, plain.length)
    for (let pos = 0; pos < plain.length;) {
      const next = pos + SIZE_BYTES + sizes.getUint32(pos, true)
      visitor.visit(RecordType.entry, plain, pos + SIZE_BYTES, next)
      pos = next
    }
  },
})
