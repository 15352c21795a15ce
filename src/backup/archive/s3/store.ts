// Archive in a bucket. Objects cannot be appended to, so logs are written in parts (log.ts), and are short.

import { concatBytes, writeBatched } from '../../../base/index.ts'
import { type FileHandle, type FileSystem, type Logger, isDiskFull, silentLogger } from '../../../env/index.ts'
import { type ByteSource, fileSource, memorySource } from '../../../storage/index.ts'
import { JoinedFiles } from '../joined-files.ts'
import { isArchiveName } from '../names.ts'
import type { ArchiveFile, ArchiveReader, ArchiveStore, ArchiveWriter } from '../store.ts'
import type { S3Bucket } from './bucket.ts'
import { hasStatus } from '../../../s3/index.ts'
import { BucketLog, LogPartRemover } from './log.ts'

/** Size and age at which the next log starts. A log is in memory until then. */
const LOG_BYTES_MAX = 1024 * 1024
const LOG_AGE_MAX_MS = 300_000
/** Log age limit that readers assume. It is that of a directory, since the archive may have been copied from one. */
const ANY_LOG_AGE_MAX_MS = 3_600_000
const APPEND_PAUSE_MS = 1_000
/** Uploads older than this are abandoned. */
const UPLOAD_MAX_MS = 86_400_000
/** Larger files are read through a temporary file. */
const MEMORY_BYTES_MAX = 16 * 1024 * 1024
/** Limit on the bytes that are prefetched: eight full logs. */
const AHEAD_BYTES_MAX = 8 * LOG_BYTES_MAX

export interface S3Options {
  readonly bucket: S3Bucket
  readonly fs: FileSystem
  /** Directory for full snapshots during uploads and downloads. The files vanish with the process, even in a crash. */
  readonly temporaryDirectory: string
  /** Id of this process. */
  readonly id: string
  readonly isWriter: boolean
  readonly logger?: Logger | undefined
  /** Larger files are read through a temporary file. */
  readonly memoryBytesMax?: number
}

export class S3Store implements ArchiveStore {
  readonly location: string
  readonly logBytesMax = LOG_BYTES_MAX
  readonly logAgeMaxMs: number
  readonly appendPauseMs = APPEND_PAUSE_MS
  readonly aheadBytesMax = AHEAD_BYTES_MAX
  readonly #bucket: S3Bucket
  readonly #fs: FileSystem
  readonly #temporary: string
  readonly #memoryBytesMax: number
  readonly #joined: JoinedFiles
  readonly #partRemover: LogPartRemover
  /** Name of the newest log, which may exist only in parts. */
  #created = ''
  #files = 0

  constructor(options: S3Options) {
    const { bucket, fs, temporaryDirectory, id, isWriter } = options
    const { logger = silentLogger, memoryBytesMax = MEMORY_BYTES_MAX } = options
    this.#bucket = bucket
    this.#fs = fs
    this.#temporary = `${temporaryDirectory}/quorate-backup-${id}`
    this.location = bucket.url
    this.#memoryBytesMax = memoryBytesMax
    this.logAgeMaxMs = isWriter ? LOG_AGE_MAX_MS : ANY_LOG_AGE_MAX_MS
    this.#partRemover = new LogPartRemover(bucket, (error) =>
      logger.warn('backup: cannot tidy up', { place: bucket.url, error }),
    )
    this.#joined = new JoinedFiles({
      location: bucket.url,
      list: async () => (await bucket.list()).filter(({ name }) => isArchiveName(name)),
      open: (name, bytesMax) => this.#open(name, bytesMax),
      remove: (name) => bucket.remove(name),
      isMissing: (error) => hasStatus((error as Error).cause ?? error, 404),
    })
  }

  /** Aborts unfinished uploads of archivers that no longer run. Never rejects. */
  prepare(nowMs: number): Promise<void> {
    return this.#bucket.endUploads(nowMs - UPLOAD_MAX_MS, isArchiveName).catch(this.#partRemover.onFailure)
  }

  list(): Promise<ArchiveFile[]> {
    return this.#joined.list()
  }

  /**
   * Lists objects and prefixes that are not files of an archive; below an empty prefix, unfinished uploads. The markers
   * that consoles create for directories have an empty name and do not count.
   * @throws if the prefix is itself an object
   */
  async listOthers(): Promise<string[]> {
    const names = (await this.#bucket.list()).map(({ name }) => name).filter((name) => name !== '')
    if (names.length > 0) return names.filter((name) => !isArchiveName(name))
    if (await this.#bucket.isObject()) throw new Error(`${this.location} is an object, not the prefix of an archive`)
    return (await this.#bucket.listUploads()).map((name) => `${name} (unfinished upload)`)
  }

  open(name: string, bytesMax?: number): Promise<ArchiveReader> {
    return this.#joined.open(name, bytesMax)
  }

  async #open(name: string, bytesMax = Infinity): Promise<ArchiveReader> {
    const path = `${this.location}/${name}`
    const blocks: Uint8Array[] = []
    let sizeBytes = 0
    let file: FileHandle | undefined
    try {
      for await (const block of this.#bucket.read(name)) {
        if (file === undefined && sizeBytes + block.length >= bytesMax) {
          blocks.push(block.subarray(0, bytesMax - sizeBytes))
          break
        }
        if (file === undefined && sizeBytes + block.length > this.#memoryBytesMax) {
          file = await this.#openTemporary()
          await this.#write(file, concatBytes(blocks.splice(0)), 0)
        }
        if (file === undefined) blocks.push(block)
        else await this.#write(file, block, sizeBytes)
        sizeBytes += block.length
      }
      if (file === undefined) return { ...memorySource(path, concatBytes(blocks)), close: async () => undefined }
      const opened = file
      return { ...(await fileSource(path, opened)), close: () => opened.close() }
    } catch (error) {
      await file?.close()
      throw error
    }
  }

  async create(name: string): Promise<ArchiveWriter> {
    if (name === this.#created || (await this.#bucket.has(name)))
      throw new Error(`${this.location}/${name}: exists already`)
    this.#created = name
    return new BucketLog(this.#bucket, name, this.#partRemover)
  }

  async save(
    chunks: AsyncIterable<Uint8Array>,
    nameOf: (content: ByteSource) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<string> {
    const file = await this.#openTemporary()
    try {
      await writeBatched({ write: (bytes, position) => this.#write(file, bytes, position) }, chunks)
      const content = await fileSource('the snapshot', file)
      const name = await nameOf(content)
      await this.#bucket.upload(name, content, signal)
      return name
    } finally {
      await file.close()
    }
  }

  remove(name: string): Promise<void> {
    return this.#joined.remove(name)
  }

  idle(): Promise<void> {
    return this.#partRemover.idle()
  }

  close(): void {
    this.#bucket.close()
  }

  async #write(file: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
    try {
      await file.write(bytes, position)
    } catch (error) {
      if (!isDiskFull(error)) throw error
      const directory = this.#temporary.replace(/\/[^/]*$/, '')
      throw new Error(`${directory} has no room for a full snapshot; TMPDIR names another directory`, { cause: error })
    }
  }

  /** Opens a temporary file and unlinks it at once, so that a killed process leaves nothing behind. */
  async #openTemporary(): Promise<FileHandle> {
    const path = `${this.#temporary}-${this.#files++}`
    const file = await this.#fs.open(path, 'create')
    await this.#fs.remove(path)
    return file
  }
}
