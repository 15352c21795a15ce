// Builds frames in one reused buffer and computes the running CRC of the log.

import { crc32c } from '@node-rs/crc32'
import { EMPTY_BYTES, putVarint, varintSize, poison } from '../../base/index.ts'
import type { LogEntry, LogHardState } from '../../env/index.ts'
import { LENGTH_WORD_SIZE, paddingOf, putLengthWord, RecordType } from './frame.ts'
import { entrySize, hardStateSize, putEntry, putEntryHead, putHardState } from '../format/messages.ts'
import { THRESHOLDS } from '../thresholds.ts'

/** Size of a record's type and CRC fields if the CRC's varint takes five bytes, as it does in 15 of 16 cases. */
const HEAD_SIZE = 8
const CRC_SIZE_MAX = 5

export class RecordBuffer {
  #bytes = new Uint8Array(THRESHOLDS.recordBufferBytes)
  #length = 0
  #crc: number

  /** `crc` is the value after the last record of the log, 0 for a new log. */
  constructor(crc: number) {
    this.#crc = crc
  }

  get length(): number {
    return this.#length
  }

  get crc(): number {
    return this.#crc
  }

  /** Returns the frames. Borrowed: valid until the next record is added. */
  view(): Uint8Array {
    return this.#bytes.subarray(0, this.#length)
  }

  /** Empties the buffer, but keeps the running CRC for the next record. */
  clear(): void {
    poison?.(this.#bytes, 0, this.#length)
    this.#length = 0
    if (this.#bytes.length > THRESHOLDS.recordBufferBytesMax) this.#bytes = new Uint8Array(THRESHOLDS.recordBufferBytes)
  }

  addEntry(entry: LogEntry): void {
    const size = entrySize(entry)
    const dataStart = this.#beginData(size)
    putEntry(this.#bytes, dataStart, entry)
    this.#finish(RecordType.entry, dataStart, size)
  }

  /**
   * Adds an entry's frame without its data, so that large data need not be copied. Returns the size of the padding. The
   * caller must write the buffer and then the data, clear the buffer, and call `addPadding`.
   */
  addEntryHead(entry: LogEntry): number {
    const size = entrySize(entry)
    const head = new Uint8Array(size - entry.data.length)
    putEntryHead(head, 0, entry)
    this.#reserve(LENGTH_WORD_SIZE + HEAD_SIZE + 1 + varintSize(size) + head.length)
    this.#crc = crc32c(entry.data, crc32c(head, this.#crc))
    const recordSize = this.#putHead(RecordType.entry, size)
    this.#length += LENGTH_WORD_SIZE + recordSize - entry.data.length
    this.#bytes.set(head, this.#length - head.length)
    return paddingOf(recordSize)
  }

  /** Adds the first bytes of the data whose head was just added. */
  addData(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.#length)
    this.#length += bytes.length
  }

  addPadding(size: number): void {
    this.#bytes.fill(0, this.#length, (this.#length += size))
  }

  addHardState(state: LogHardState): void {
    const size = hardStateSize(state)
    const dataStart = this.#beginData(size)
    putHardState(this.#bytes, dataStart, state)
    this.#finish(RecordType.state, dataStart, size)
  }

  /** Adds a metadata or snapshot record, whose data is already encoded; empty data is left out of the record. */
  addRaw(type: number, data: Uint8Array): void {
    const dataStart = this.#beginData(data.length)
    this.#bytes.set(data, dataStart)
    this.#finish(type, dataStart, data.length)
  }

  /** Adds a record that holds only the running CRC. It begins a segment, or serves as a sync mark (tail.ts). */
  addCrc(): void {
    this.addRaw(RecordType.crc, EMPTY_BYTES)
  }

  /**
   * Makes space for a record, and returns where its data goes. Assumes a CRC of five bytes; `#finish` corrects that.
   */
  #beginData(size: number): number {
    const lengthField = size === 0 ? 0 : 1 + varintSize(size)
    this.#reserve(LENGTH_WORD_SIZE + HEAD_SIZE + lengthField + size + 7)
    return this.#length + LENGTH_WORD_SIZE + HEAD_SIZE + lengthField
  }

  #finish(type: number, dataStart: number, dataSize: number): void {
    const bytes = this.#bytes
    if (dataSize > 0) this.#crc = crc32c(bytes.subarray(dataStart, dataStart + dataSize), this.#crc)
    const missing = CRC_SIZE_MAX - varintSize(this.#crc)
    if (missing > 0) bytes.copyWithin(dataStart - missing, dataStart, dataStart + dataSize)
    const recordSize = this.#putHead(type, dataSize)
    this.#length += LENGTH_WORD_SIZE + recordSize
    this.addPadding(paddingOf(recordSize))
  }

  /** Writes the next frame up to the record's data, and returns the size of the record. */
  #putHead(type: number, dataSize: number): number {
    const bytes = this.#bytes
    const frameStart = this.#length
    const recordStart = frameStart + LENGTH_WORD_SIZE
    bytes[recordStart] = 0x08
    bytes[recordStart + 1] = type
    bytes[recordStart + 2] = 0x10
    let pos = putVarint(bytes, recordStart + 3, this.#crc)
    if (dataSize > 0) {
      bytes[pos] = 0x1a
      pos = putVarint(bytes, pos + 1, dataSize)
    }
    const recordSize = pos + dataSize - recordStart
    putLengthWord(bytes, frameStart, recordSize)
    return recordSize
  }

  #reserve(size: number): void {
    const needed = this.#length + size
    if (needed <= this.#bytes.length) return
    const bytes = new Uint8Array(Math.max(needed, this.#bytes.length * 2))
    bytes.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = bytes
  }
}
