// Presents a log that is stored in several parts as one file. Only buckets get parts (s3/log.ts), but a directory may
// be a copy of a bucket.
//
// Parts may overlap. They then hold identical bytes, so a reader can use any of them. The archiver may replace parts by
// one longer file at any time; a reader that finds a part gone lists the files again.

import { concatBytes } from '../../base/index.ts'
import { memorySource } from '../../storage/index.ts'
import { parseLogPartName } from './names.ts'
import type { ArchiveFile, ArchiveReader, ArchiveStore } from './store.ts'

/** Parts that are opened or removed at the same time. */
export const PARTS_AT_ONCE = 8
const OPEN_ATTEMPTS = 5
/** One invalid byte in place of missing parts. Readers see corruption, and so do not join events across the hole. */
const HOLE: ArchiveReader = { ...memorySource('', new Uint8Array(1)), close: async () => undefined }

/** Access to the underlying files, where each part of a log is a separate file. */
interface StoredFiles extends Pick<ArchiveStore, 'location' | 'list' | 'open' | 'remove'> {
  /** Tells whether `open` has failed because there is no such file. */
  isMissing(error: unknown): boolean
}

/** File with the bytes `[start, end)` of a log. */
interface Extent {
  readonly name: string
  readonly start: number
  readonly end: number
}

export class JoinedFiles {
  readonly #stored: StoredFiles
  /** Files of each log that had parts in the last listing: ascending by start, then the longest first. */
  #extents = new Map<string, Extent[]>()

  constructor(stored: StoredFiles) {
    this.#stored = stored
  }

  async list(): Promise<ArchiveFile[]> {
    const sizes = new Map<string, number>()
    const found = new Map<string, Extent[]>()
    for (const { name, sizeBytes } of await this.#stored.list()) {
      const part = parseLogPartName(name)
      if (part === undefined) sizes.set(name, sizeBytes)
      else found.getOrInsert(part.log, []).push({ name, start: part.start, end: part.start + sizeBytes })
    }
    for (const [name, extents] of found) {
      // Prefer the finished log to a part of equal size, which is about to be removed. The stable sort keeps it first.
      if (sizes.has(name)) extents.unshift({ name, start: 0, end: sizes.get(name)! })
      extents.sort((a, b) => a.start - b.start || b.end - a.end)
      sizes.set(name, covering(extents).at(-1)!.end)
    }
    this.#extents = found
    return [...sizes].map(([name, sizeBytes]) => ({ name, sizeBytes }))
  }

  async open(name: string, bytesMax = Infinity): Promise<ArchiveReader> {
    for (let attempt = 1; ; attempt++) {
      const extents = this.#extents.get(name)
      try {
        return await (extents ? this.#join(name, covering(extents), bytesMax) : this.#stored.open(name, bytesMax))
      } catch (error) {
        if (!this.#stored.isMissing(error) || attempt === OPEN_ATTEMPTS) throw error
        if (!(await this.list()).some((file) => file.name === name)) throw error
      }
    }
  }

  /** Removes a log from its end, so that an interruption leaves no hole. */
  async remove(name: string): Promise<void> {
    for (const file of [...(this.#extents.get(name) ?? [{ name }])].reverse()) await this.#stored.remove(file.name)
  }

  async #join(log: string, all: readonly Extent[], bytesMax: number): Promise<ArchiveReader> {
    const extents = all.filter(({ start }) => start - all[0]!.start < bytesMax)
    const readers: ArchiveReader[] = []
    const close = async (): Promise<void> => void (await Promise.all(readers.map((reader) => reader.close())))
    for (let i = 0; i < extents.length; i += PARTS_AT_ONCE) {
      const opening = extents.slice(i, i + PARTS_AT_ONCE).map(({ name }) => this.#stored.open(name, bytesMax))
      const outcomes = await Promise.allSettled(opening)
      for (const outcome of outcomes) if (outcome.status === 'fulfilled') readers.push(outcome.value)
      const failure = outcomes.find((outcome) => outcome.status === 'rejected')
      if (failure === undefined) continue
      await close()
      throw failure.reason
    }
    const ranges = readers.flatMap((reader, i) => {
      const overlap = i === 0 ? 0 : extents[i - 1]!.start + readers[i - 1]!.sizeBytes - extents[i]!.start
      const range = { reader, from: Math.min(Math.max(overlap, 0), reader.sizeBytes) }
      return overlap < 0 ? [{ reader: HOLE, from: 0 }, range] : [range]
    })
    const read = async (position: number, length: number): Promise<Uint8Array> => {
      const blocks: Uint8Array[] = []
      for (const { reader, from } of ranges) {
        const [lo, hi] = [from + Math.max(position, 0), Math.min(from + position + length, reader.sizeBytes)]
        if (lo < hi) blocks.push(await reader.read(lo, hi - lo))
        position -= reader.sizeBytes - from
      }
      return concatBytes(blocks)
    }
    const sizeBytes = ranges.reduce((sum, { reader, from }) => sum + reader.sizeBytes - from, 0)
    return { path: `${this.#stored.location}/${log}`, sizeBytes, read, close }
  }
}

/** Drops the parts whose bytes are all contained in earlier parts. */
function covering(extents: readonly Extent[]): Extent[] {
  const needed: Extent[] = []
  for (const extent of extents) if (extent.end > (needed.at(-1)?.end ?? -1)) needed.push(extent)
  return needed
}
