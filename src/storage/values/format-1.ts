// Stores of format 1, which have all rows in LevelDB: reads them, and upgrades them to format 2.
//
// Their bucket `meta` is one row among the revisions, written anew with each batch. The last such row is valid:
//
//   key     17 bytes of a revision, 0xff, 8 bytes of a sequence number
//   value   for each row of `meta`: u16 key length, key, u32 value length, value; big-endian

import { compareBytes, EMPTY_BYTES, equalBytes } from '../../base/index.ts'
import type { Backend, BackendRow, BackendSlice, Bucket } from '../../env/index.ts'
import { ByteReader } from '../leveldb/byte-reader.ts'
import { bufferOf, type HintExtractor, type Row } from './file-format.ts'
import { FILE_ROW_PREFIX, type ValueLog } from './value-log.ts'

const SLICE_BYTES = 8 * 1024 * 1024

const isMetaRow = ({ key }: Row): boolean => key.length === 26 && key[17] === 0xff

const oldRows = (catalogue: Backend, sliceBytes = SLICE_BYTES): AsyncIterable<BackendSlice> =>
  catalogue.scan('key', EMPTY_BYTES, FILE_ROW_PREFIX, sliceBytes)

/** Tells whether LevelDB holds revisions. A store of format 2 can still have some if its upgrade was interrupted. */
export async function hasFormat1Rows(catalogue: Backend): Promise<boolean> {
  for await (const _ of oldRows(catalogue, 1)) return true
  return false
}

/** Reads all rows, and returns the bucket `meta` and the amount of revisions. */
export async function surveyFormat1(
  catalogue: Backend,
  hintOf: HintExtractor,
  onProgress: () => void,
): Promise<{ meta: Row[]; rowTotals: { rows: number; valueBytes: number; hintBytes: number } }> {
  const rowTotals = { rows: 0, valueBytes: 0, hintBytes: 0 }
  let meta: Row | undefined
  for await (const slice of oldRows(catalogue)) {
    meta = slice.findLast(isMetaRow) ?? meta
    for (const row of slice.filter((row) => !isMetaRow(row))) {
      rowTotals.rows++
      rowTotals.valueBytes += row.value.length
      rowTotals.hintBytes += hintOf(row).length
    }
    onProgress()
  }
  return { meta: decodeMetaRows(meta?.value ?? EMPTY_BYTES), rowTotals }
}

/** Copies all revisions to value files, and commits them with one final batch. A crash before that leaves format 1. */
export async function upgrade(catalogue: Backend, log: ValueLog, onProgress: () => void): Promise<void> {
  let meta: Row | undefined
  try {
    for await (const slice of oldRows(catalogue)) {
      meta = slice.findLast(isMetaRow) ?? meta
      await log.add(slice.filter((row) => !isMetaRow(row)))
      onProgress()
    }
  } catch (error) {
    // Remove the partial copy. It may have filled the disk, which would prevent a return to the earlier release.
    await Promise.allSettled([...log.locators.files.values()].map((file) => file.remove()))
    throw error
  }
  await log.write(decodeMetaRows(meta?.value ?? EMPTY_BYTES).map((row) => ({ bucket: 'meta', ...row })))
}

/**
 * Deletes the rows that `upgrade` has copied. The last one is deleted only after the space is reclaimed: after a crash,
 * it tells the next start to resume this work.
 */
export async function removeOldRows(catalogue: Backend, onProgress: () => void): Promise<void> {
  const deletions: BackendRow[] = []
  for await (const slice of oldRows(catalogue)) {
    for (const { key } of slice) deletions.push({ bucket: 'key', key, value: undefined })
    await catalogue.write(deletions.splice(0, deletions.length - 1))
    onProgress()
  }
  await catalogue.reclaim()
  await catalogue.write(deletions)
  await catalogue.reclaim()
}

/** Returns a read-only backend for a store of format 1, without upgrading it. */
export async function readFormat1(catalogue: Backend): Promise<Backend> {
  let last: Row | undefined
  for await (const slice of oldRows(catalogue)) last = slice.findLast(isMetaRow) ?? last
  const meta = decodeMetaRows(last?.value ?? EMPTY_BYTES).sort((a, b) => compareBytes(a.key, b.key))
  async function* scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined): AsyncGenerator<BackendSlice> {
    if (bucket === 'meta')
      yield meta.filter(({ key }) => compareBytes(key, lo) >= 0 && (hi === undefined || compareBytes(key, hi) < 0))
    for await (const slice of catalogue.scan(bucket, lo, hi))
      yield bucket === 'key' ? slice.filter((row) => !isMetaRow(row)) : slice
  }
  const refuse = (): Promise<void> => Promise.reject(new Error('a store of format 1 is read-only'))
  return {
    get: (bucket, key) =>
      bucket === 'meta' ? meta.find((row) => equalBytes(row.key, key))?.value : catalogue.get(bucket, key),
    scan,
    view: () => ({ scan, close: async () => undefined }),
    write: refuse,
    sync: refuse,
    reclaim: refuse,
    close: () => catalogue.close(),
  }
}

/** @throws MalformedFile */
export function decodeMetaRows(bytes: Uint8Array): Row[] {
  const reader = new ByteReader(bytes)
  const field = (sizeBytes: number): Uint8Array =>
    reader.take(bufferOf(reader.take(sizeBytes)).readUIntBE(0, sizeBytes))
  const rows: Row[] = []
  while (!reader.isAtEnd) rows.push({ key: field(2), value: field(4) })
  return rows
}
