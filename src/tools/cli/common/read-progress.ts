// Derives the progress of a verification from the bytes that it reads.

import type { ArchiveSource } from '../../../backup/archive/index.ts'
import type { FileSystem } from '../../../env/index.ts'

export interface SizedFile {
  readonly name: string
  readonly sizeBytes: number
}

/** Estimate of how often a bbolt file is read. Its checksum, its pages and its revisions can each take a pass. */
const DATABASE_PASSES = 3

/** Reports the fraction of `files` that was read, from 0 to 1. It never falls, and other files do not count. */
export class ReadProgress {
  readonly #leftBytes: Map<string, number>
  readonly #totalBytes: number
  readonly #onProgress: (share: number) => void
  #doneBytes = 0

  constructor(files: readonly SizedFile[], onProgress: (share: number) => void) {
    this.#leftBytes = new Map(
      files.map(({ name, sizeBytes }) => [name, sizeBytes * (/[./]db$/.test(name) ? DATABASE_PASSES : 1)]),
    )
    this.#totalBytes = [...this.#leftBytes.values()].reduce((sum, bytes) => sum + bytes, 0)
    this.#onProgress = onProgress
  }

  /** Returns `fs` with its reads counted. Files are named by their paths. */
  trackFiles(fs: FileSystem): FileSystem {
    const open: FileSystem['open'] = async (path, how) => {
      const file = await fs.open(path, how)
      const [read, readNow] = [file.read.bind(file), file.readNow.bind(file)]
      file.read = (position, length, scratch) => read(position, this.#count(path, length), scratch)
      file.readNow = (target, position) => this.#count(path, readNow(target, position))
      return file
    }
    const readFile = (path: string): Promise<Uint8Array> => fs.readFile(path).finally(() => this.#count(path, Infinity))
    return { ...fs, open, readFile }
  }

  /** Returns `source` with its reads counted. */
  trackArchive(source: ArchiveSource): ArchiveSource {
    return {
      location: source.location,
      logAgeMaxMs: source.logAgeMaxMs,
      aheadBytesMax: source.aheadBytesMax,
      list: () => source.list(),
      open: async (name, bytesMax) => {
        const reader = await source.open(name, bytesMax)
        return {
          ...reader,
          read: (position, length) => reader.read(position, this.#count(name, length)),
          close: () => reader.close(),
        }
      },
    }
  }

  /** Counts a read from the file `name`, and returns `bytes` unchanged. */
  #count(name: string, bytes: number): number {
    const leftBytes = this.#leftBytes.get(name) ?? 0
    if (leftBytes === 0) return bytes
    const counted = Math.min(leftBytes, bytes)
    this.#leftBytes.set(name, leftBytes - counted)
    this.#doneBytes += counted
    this.#onProgress(this.#doneBytes / this.#totalBytes)
    return bytes
  }
}
