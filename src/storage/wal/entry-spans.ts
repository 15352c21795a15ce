// A sparse index of where entries lie in the WAL's segments, so that a leader can read them for a lagging follower.
//
// A span is a run of whole records in one segment. It holds the entries from the lowest index written in it up to that
// of the next span. The rule of recovery applies within a span and between spans: a later record overrides its own
// index and drops everything after it.
//
//   written   1 2 3 4 | 5 6 | 4' 5' 6' 6"
//   spans     from 1    gone  from 4
//   entries   1 2 3           4' 5'    6"
//
// Rejected: picking records by index and term. etcd's --force-new-cluster overwrites entries within a term.

import type { FileSystem } from '../../env/index.ts'
import type { raftpb } from '../../proto/index.ts'
import { decodeEntry } from '../format/messages.ts'
import type { SegmentName } from '../format/segment-name.ts'
import { RecordType } from './frame.ts'
import { readRecords } from './segment-reader.ts'
import { THRESHOLDS } from '../thresholds.ts'

/** Maximum of spans, which only `--max-wals=0` reaches; then the older half is forgotten. */
const SPANS_MAX = 65_536
/** Approximate size of an entry's record, not counting its data. */
const FRAME_BYTES = 32

interface Span {
  readonly segment: SegmentName
  /** Offset of the first record, and the running CRC before it. */
  readonly offset: number
  readonly crc: number
  /** Total size of the entries written before this span. */
  readonly bytesBefore: number
  /** Offset of the last record. */
  lastOffset: number
  first: number
  count: number
}

export class EntrySpans {
  /** Invariant: `first` ascends (wal-crash.test.ts reads every entry through them). */
  readonly #spans: Span[] = []
  #bytes = 0

  /**
   * Registers an entry; calls must follow the order of writing. `offset` is the position of its record, and `crc` the
   * running CRC before that record.
   */
  note(index: number, dataBytes: number, segment: SegmentName, offset: number, crc: number): void {
    const spans = this.#spans
    let span = spans[spans.length - 1]
    if (span?.segment.sequence !== segment.sequence || (offset > span.lastOffset && isFull(span, offset))) {
      if (spans.length >= SPANS_MAX) spans.splice(0, SPANS_MAX / 2)
      span = { segment, offset, crc, bytesBefore: this.#bytes, lastOffset: offset, first: Infinity, count: 0 }
      spans.push(span)
    }
    if (index < span.first) {
      span.first = index
      while (spans.length > 1 && spans.at(-2)!.first >= index) spans.splice(-2, 1)
    }
    span.lastOffset = offset
    span.count++
    this.#bytes += FRAME_BYTES + dataBytes
  }

  /** Forgets the segments up to `sequence`. */
  dropThrough(sequence: number): void {
    this.#spans.splice(0, this.#spans.findLastIndex(({ segment }) => segment.sequence <= sequence) + 1)
  }

  /** Returns the size of the log from the span that holds `index` to its end; undefined if that span was dropped. */
  bytesFrom(index: number): number | undefined {
    const span = this.#spans[this.#find(index)]
    return span && this.#bytes - span.bytesBefore
  }

  /** Returns the sequence number of the oldest segment with an entry from `index` on. */
  sequenceFrom(index: number): number | undefined {
    return this.#spans[Math.max(0, this.#find(index))]?.segment.sequence
  }

  /**
   * Reads the entries from `index` to the end of its span; none if that was dropped. Reads no further than `durable`.
   * @throws WalCorrupt, or an error of the file system
   */
  async read(
    fs: FileSystem,
    directory: string,
    index: number,
    durable: { readonly sequence: number; readonly offset: number },
  ): Promise<raftpb.Entry[]> {
    const pos = this.#find(index)
    if (pos < 0) return []
    const { segment, offset, lastOffset, crc } = this.#spans[pos]!
    const endIndex = this.#spans[pos + 1]?.first ?? Infinity
    const endOffset = Math.min(lastOffset + 1, segment.sequence === durable.sequence ? durable.offset : Infinity)
    const entries: raftpb.Entry[] = []
    await readRecords(fs, `${directory}/${segment.name}`, offset, endOffset, crc, {
      visit: (type, bytes, start, end) => {
        if (type !== RecordType.entry) return
        const entry = decodeEntry(bytes, start, end)
        const at = entry.index - index
        if (at < entries.length) entries.length = Math.max(0, at)
        if (at === entries.length && entry.index < endIndex) entries.push(entry)
      },
    })
    return entries
  }

  /** Returns the position of the last span that begins at or before `index`, or -1. */
  #find(index: number): number {
    let [lo, hi] = [0, this.#spans.length]
    while (lo < hi) {
      const middle = (lo + hi) >>> 1
      if (this.#spans[middle]!.first <= index) lo = middle + 1
      else hi = middle
    }
    return lo - 1
  }
}

const isFull = (span: Span, offset: number): boolean =>
  offset - span.offset >= THRESHOLDS.spanBytes || span.count >= THRESHOLDS.spanEntries
