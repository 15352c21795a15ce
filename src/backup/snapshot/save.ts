// Saves a snapshot from a server to a file, which gets its name only when it is complete.

import { createHash } from 'node:crypto'
import { equalBytes, writeBatched } from '../../base/index.ts'
import { type DatabaseFile, type FileSystem, replaceFile } from '../../env/index.ts'
import { replaceOutput } from '../../storage/index.ts'
import { WrongChecksum } from './snapshot-status.ts'

const HASH_BYTES = 32
const SECTOR_BYTES = 512

/** Message of the server's snapshot stream. */
export interface SnapshotPart {
  readonly blob: Uint8Array
  readonly remainingBytes: number
  readonly version: string
}

export interface SavedFile {
  readonly sizeBytes: number
  /** Storage version of the server; empty before 3.6. */
  readonly version: string
}

/** Yields a locally built database file as the messages of a Snapshot stream. */
export async function* asSnapshotStream({
  sizeBytes,
  chunks,
}: DatabaseFile): AsyncGenerator<SnapshotPart, void, undefined> {
  let remainingBytes = sizeBytes
  for await (const blob of chunks()) {
    remainingBytes = Math.max(0, remainingBytes - blob.length)
    yield { blob, remainingBytes, version: '' }
  }
}

/**
 * Passes the blobs on and fails at the end unless the last 32 bytes are the SHA-256 of those before.
 * @throws WrongChecksum
 */
export async function* verifySnapshotStream(
  parts: AsyncIterable<SnapshotPart>,
): AsyncGenerator<SnapshotPart, void, undefined> {
  const hash = createHash('sha256')
  let held: Uint8Array = new Uint8Array(0)
  let sizeBytes = 0
  for await (const part of parts) {
    sizeBytes += part.blob.length
    // Keep the last 32 bytes out of the hash: they may be the checksum itself, which can span two messages.
    const known = Buffer.concat([held, part.blob])
    const cut = Math.max(0, known.length - HASH_BYTES)
    hash.update(known.subarray(0, cut))
    held = known.subarray(cut)
    yield part
  }
  if (sizeBytes % SECTOR_BYTES !== HASH_BYTES) {
    throw new WrongChecksum(`sha256 checksum not found [bytes: ${sizeBytes}]`)
  }
  if (!equalBytes(hash.digest(), held)) throw new WrongChecksum('the snapshot was corrupted in transit')
}

/**
 * Passes the bytes of a snapshot stream to `write`.
 * @throws WrongChecksum when the last 32 bytes are not the SHA-256 of those before
 */
export async function copySnapshot(
  parts: AsyncIterable<SnapshotPart>,
  write: (blobs: AsyncIterable<Uint8Array>) => Promise<void>,
  onProgress?: (share: number) => void,
): Promise<SavedFile> {
  let position = 0
  let version = ''
  const blobs = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const { blob, remainingBytes, version: reported } of verifySnapshotStream(parts)) {
      yield blob
      position += blob.length
      version ||= reported
      onProgress?.(position / (position + remainingBytes))
    }
  }
  await write(blobs())
  return { sizeBytes: position, version }
}

/**
 * Returns a function that copies a snapshot stream to a file. `replace` writes a temporary file, syncs it and renames
 * it to `path`. On failure the temporary file is removed, and an older file at `path` stays.
 */
const saveThrough =
  (replace: typeof replaceOutput) =>
  (
    fs: FileSystem,
    path: string,
    parts: AsyncIterable<SnapshotPart>,
    onProgress?: (share: number) => void,
  ): Promise<SavedFile> =>
    copySnapshot(parts, (blobs) => replace(fs, path, (file) => writeBatched(file, blobs)), onProgress)

/** Saves a snapshot for a member. The temporary file is `path`.part, a name that the member recognizes and encrypts. */
export const saveSnapshot = saveThrough((fs, path, write) => replaceFile(fs, path, write, `${path}.part`))

/** Saves a snapshot for a command. The temporary file has a unique name, since several runs may write to one path. */
export const outputSnapshot = saveThrough(replaceOutput)
