// Stores a backup archive as files in a directory.

import { errorCode, writeBatched } from '../../base/index.ts'
import { FileLocked, type FileSystem, type Logger, isDiskFull, silentLogger } from '../../env/index.ts'
import { type ByteSource, fileSource } from '../../storage/index.ts'
import { JoinedFiles } from './joined-files.ts'
import { isArchiveName } from './names.ts'
import type { ArchiveFile, ArchiveReader, ArchiveStore, ArchiveWriter } from './store.ts'

/** Size and age at which the next log starts. */
const LOG_BYTES_MAX = 64 * 1024 * 1024
const LOG_AGE_MAX_MS = 3_600_000

/** Name of an unfinished snapshot, or of the file that tests whether an archiver can write. */
const unfinishedName = (writer: string, number: number | 'try'): string => `.${writer}-${number}.part`
const isUnfinished = (name: string): boolean => /^\.[0-9a-f]{8}-(?:0|[1-9]\d*|try)\.part$/.test(name)

const LOST_AND_FOUND = 'lost+found'

export interface DirectoryOptions {
  readonly fs: FileSystem
  readonly path: string
  /** Id of this archiver: 8 hex digits, unique among those that write to the directory. */
  readonly writer?: string
  readonly logBytesMax?: number
}

export class DirectoryStore implements ArchiveStore {
  readonly location: string
  readonly logBytesMax: number
  readonly logAgeMaxMs = LOG_AGE_MAX_MS
  readonly appendPauseMs = 0
  readonly aheadBytesMax = 0
  readonly #fs: FileSystem
  readonly #writer: string
  readonly #files: JoinedFiles
  #parts = 0

  constructor({ fs, path, writer = 'reader', logBytesMax = LOG_BYTES_MAX }: DirectoryOptions) {
    this.#fs = fs
    this.#writer = writer
    this.location = path
    this.logBytesMax = logBytesMax
    this.#files = new JoinedFiles({
      location: path,
      list: () => this.#list(),
      open: (name) => this.#open(name),
      remove: (name) => fs.remove(this.#pathOf(name)),
      isMissing,
    })
  }

  /**
   * Prepares the directory for writing: creates it and removes unfinished snapshots of archivers that no longer run.
   * @throws when the directory can never be written to. A full disk is tolerated.
   */
  async prepare(logger: Logger = silentLogger): Promise<void> {
    await this.#fs.makeDirectory(this.location)
    await this.#tryToWrite()
    for (const name of await this.#fs.list(this.location)) {
      if (!isUnfinished(name)) continue
      const path = this.#pathOf(name)
      try {
        const lock = await this.#fs.lock(path)
        await this.#fs.remove(path)
        await lock.release()
      } catch (error) {
        // A locked or vanished file belongs to another archiver, which is still running.
        if (error instanceof FileLocked || isMissing(error)) continue
        logger.warn('backup: cannot tidy up', { place: this.location, error })
      }
    }
  }

  async #tryToWrite(): Promise<void> {
    const path = this.#pathOf(unfinishedName(this.#writer, 'try'))
    try {
      const file = await this.#fs.open(path, 'create')
      await file.close()
      await this.#fs.remove(path)
    } catch (error) {
      if (!isDiskFull(error)) throw error
    }
  }

  list(): Promise<ArchiveFile[]> {
    return this.#files.list()
  }

  async #list(): Promise<ArchiveFile[]> {
    const names = (await this.#fs.list(this.location)).filter(isArchiveName)
    const files: ArchiveFile[] = []
    for (const name of names) {
      try {
        const file = await this.#fs.open(this.#pathOf(name), 'read')
        files.push({ name, sizeBytes: await file.sizeBytes().finally(() => file.close()) })
      } catch (error) {
        // Another archiver has removed the file because of its age.
        if (!isMissing(error)) throw error
      }
    }
    return files
  }

  /** Lists entries that are not files of an archive. The `lost+found` of a new volume does not count. */
  async listOthers(): Promise<string[]> {
    const names = (await this.#fs.list(this.location)).filter((name) => !isArchiveName(name))
    if (!names.includes(LOST_AND_FOUND)) return names
    const found = await this.#fs.list(this.#pathOf(LOST_AND_FOUND)).catch((error: unknown) => {
      // Usually only root may read `lost+found`. Assume then that it is empty.
      if (errorCode(error) === 'EACCES') return []
      throw error
    })
    return found.length > 0 ? names : names.filter((name) => name !== LOST_AND_FOUND)
  }

  open(name: string): Promise<ArchiveReader> {
    return this.#files.open(name)
  }

  async #open(name: string): Promise<ArchiveReader> {
    const path = this.#pathOf(name)
    const file = await this.#fs.open(path, 'read')
    return { ...(await fileSource(path, file)), close: () => file.close() }
  }

  async create(name: string): Promise<ArchiveWriter> {
    const file = await this.#fs.open(this.#pathOf(name), 'create')
    try {
      await this.#fs.syncDirectory(this.location)
    } catch (error) {
      await file.close()
      await this.#fs.remove(this.#pathOf(name))
      throw error
    }
    // End of the last successful append. A retry writes here, over any bytes that a failed append has left.
    let end = 0
    return {
      append: async (bytes) => {
        await file.writeDurably(bytes, end)
        end += bytes.length
      },
      close: () => file.close(),
    }
  }

  /**
   * Writes a snapshot to a temporary file, and renames it. `replaceFile` does not fit: the final name depends on the
   * content, and the file must be locked so that another archiver's `prepare` does not remove it.
   */
  async save(chunks: AsyncIterable<Uint8Array>, nameOf: (content: ByteSource) => Promise<string>): Promise<string> {
    const part = this.#pathOf(unfinishedName(this.#writer, this.#parts++))
    const file = await this.#fs.open(part, 'create')
    try {
      const lock = await this.#fs.lock(part)
      try {
        await writeBatched(file, chunks)
        await file.syncData()
        const name = await nameOf(await fileSource(part, file))
        await this.#fs.rename(part, this.#pathOf(name))
        await this.#fs.syncDirectory(this.location)
        return name
      } finally {
        await lock.release()
      }
    } catch (error) {
      await this.#fs.remove(part)
      throw error
    } finally {
      await file.close()
    }
  }

  remove(name: string): Promise<void> {
    return this.#files.remove(name)
  }

  #pathOf(name: string): string {
    return `${this.location}/${name}`
  }
}

const isMissing = (error: unknown): boolean => errorCode(error) === 'ENOENT'
