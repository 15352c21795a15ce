// Storage of an archive. Files are written once: full snapshots as a whole, logs by appending until they are closed.

import type { ByteSource } from '../../storage/index.ts'
import type { LogSource } from './records.ts'

export interface ArchiveFile {
  readonly name: string
  readonly sizeBytes: number
}

export interface ArchiveReader extends LogSource {
  close(): Promise<void>
}

/** Log that is being written. Appends must not overlap. */
export interface ArchiveWriter {
  /**
   * Resolves when the bytes are durable. After a failure, the caller must repeat the call with the same arguments, or
   * close the log. `isLast` promises that no further append follows, which saves a bucket one upload.
   */
  append(bytes: Uint8Array, isLast?: boolean): Promise<void>
  /** Finishes the log. It never fails because of a full disk, since all bytes are durable. */
  close(): Promise<void>
}

/** Read access to an archive. */
export interface ArchiveSource {
  /** Directory or URL for messages. */
  readonly location: string
  /** Age at which a log is closed and the next one started. */
  readonly logAgeMaxMs: number
  /** Total size of the files that may be opened ahead of reading; 0 if opening is fast. */
  readonly aheadBytesMax: number
  /** Lists complete files, and logs with their current sizes. */
  list(): Promise<readonly ArchiveFile[]>
  /** Opens a file. A growing log has at least its listed size. With `bytesMax`, the store may fetch only that much. */
  open(name: string, bytesMax?: number): Promise<ArchiveReader>
}

export interface ArchiveStore extends ArchiveSource {
  /** Size at which a log is closed and the next one started; small for stores that cannot append. */
  readonly logBytesMax: number
  /** Shortest time between two appends if each one costs a request; 0 leaves it to the archiver's setting. */
  readonly appendPauseMs: number
  /** @throws when the name exists */
  create(name: string): Promise<ArchiveWriter>
  /**
   * Stores the bytes, as a whole or not at all, under the name that `nameOf` derives from them. Never touches other
   * names of the archive. Resolves with the name when the file is durable. `signal` may abort it.
   */
  save(
    chunks: AsyncIterable<Uint8Array>,
    nameOf: (content: ByteSource) => Promise<string>,
    signal?: AbortSignal,
  ): Promise<string>
  /** Succeeds if the file does not exist. */
  remove(name: string): Promise<void>
  /** Resolves when the background removal of replaced log parts has finished. */
  idle?(): Promise<void>
  /** Ends the connections to a remote store. */
  close?(): void
}
