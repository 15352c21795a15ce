// Rebuilds a chunk (a store row with several revisions) from its hint, which holds everything but the values.
//
// A corrupt chunk is repaired with the puts of the raft log. The log does not say which entry made which revision, nor
// whether an entry succeeded. So its values are only candidates: those of the same key and size that differ least from
// the corrupt bytes. A repair counts only if the chunk then has the checksum of its record.

import { EMPTY_BYTES, type Key, TextMap, equalBytes, keyOf, varintSize } from '../../../base/index.ts'
import { ChunkBuilder, ChunkHint, ChunkView } from '../../../core/mvcc/index.ts'
import { KeyValueView, type etcdserverpb, encodeKeyValue, encodeTombstone } from '../../../proto/index.ts'

/** Candidates that are tried for one value. Few, since a wrong one passes the checksum with a chance of 2^-32. */
const CANDIDATES_MAX = 4

/** Returns the chunk with `valueOf(size)` in place of each value that is not empty. */
export function chunkFromHint(hint: Uint8Array, valueOf: (sizeBytes: number) => Uint8Array): Uint8Array {
  const builder = new ChunkBuilder()
  const revision = new ChunkHint().load(hint)
  const keyValue = (): Uint8Array => {
    const { createRevision, main, version, lease, valueBytes } = revision
    // An empty row, which a restore with `--bump-revision` writes to raise the revision.
    if (valueBytes === 0) return EMPTY_BYTES
    if (revision.isTombstone) return encodeTombstone(revision.key())
    const encode = (value: Uint8Array): Uint8Array =>
      encodeKeyValue(revision.key(), createRevision, main, version, value, lease)
    const empty = encode(EMPTY_BYTES)
    // Derive the value's size from that of the KeyValue. Its field is a one-byte tag, a varint length, and the value.
    const rest = valueBytes - empty.length - 1
    let sizeBytes = rest - 1
    while (sizeBytes > 0 && sizeBytes + varintSize(sizeBytes) > rest) sizeBytes--
    return sizeBytes <= 0 ? empty : encode(valueOf(sizeBytes))
  }
  while (revision.next()) builder.addRevision(revision.main, revision.sub, revision.isTombstone, keyValue())
  return builder.build()
}

interface Slot {
  readonly start: number
  /** The value as it was read from the corrupt chunk. */
  readonly stored: Uint8Array
  /** Values from the log, closest first. */
  readonly candidates: { readonly value: Uint8Array; readonly distance: number }[]
}

/** Takes corrupt chunks (`add`), then all puts of the log (`offer`). */
export class ChunkRepairs {
  readonly #slots = new TextMap<Key, Slot[]>()

  /**
   * Registers a corrupt chunk; `corrupt` is borrowed. Call the returned function after all puts were offered. It
   * returns the repaired chunk, or undefined if no candidate gives the right checksum.
   */
  add(hint: Uint8Array, corrupt: Uint8Array, isOriginal: (chunk: Uint8Array) => boolean): () => Uint8Array | undefined {
    const view = new ChunkView(chunkFromHint(hint, (sizeBytes) => new Uint8Array(sizeBytes)))
    const chunk = view.bytes
    const kv = new KeyValueView()
    const slots: Slot[] = []
    for (let i = 0; i < view.count; i++) {
      const { valueStart: start, valueEnd: end } = kv.load(chunk, view.valueStart(i), view.end(i))
      if (start === end) continue
      chunk.set(corrupt.subarray(start, end), start)
      const slot = { start, stored: chunk.subarray(start, end), candidates: [] }
      slots.push(slot)
      if (this.#slots.get(kv.key())?.push(slot) === undefined) this.#slots.set(kv.key(), [slot])
    }
    return () => {
      const open = slots.filter(({ candidates }) => (candidates[0]?.distance ?? 0) > 0)
      const closest = open.map(({ start, candidates }) => ({ start, value: candidates[0]!.value }))
      const single = open.flatMap(({ start, candidates }) => candidates.map(({ value }) => [{ start, value }]))
      for (const changes of [[], closest, ...single]) {
        const changed = Buffer.from(chunk)
        for (const { start, value } of changes) changed.set(value, start)
        if (isOriginal(changed)) return changed
      }
      return undefined
    }
  }

  /** Considers the value of a logged put as a candidate for the corrupt values of its key. Copies what it keeps. */
  offer({ key, value }: etcdserverpb.PutRequest): void {
    for (const { stored, candidates } of this.#slots.get(keyOf(key)) ?? []) {
      if (stored.length !== value.length || candidates[0]?.distance === 0) continue
      const worst = candidates[CANDIDATES_MAX - 1]?.distance ?? Infinity
      let distance = 0
      for (let i = 0; i < value.length && distance < worst; i++) if (value[i] !== stored[i]) distance++
      if (distance >= worst || candidates.some((known) => equalBytes(known.value, value))) continue
      candidates.push({ value: Buffer.from(value), distance })
      candidates.sort((a, b) => a.distance - b.distance).splice(CANDIDATES_MAX)
    }
  }
}
