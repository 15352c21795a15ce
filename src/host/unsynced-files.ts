// File system for --unsafe-no-fsync: all writes stay in the page cache, so a crash of the machine loses acknowledged
// data.

import type { FileHandle, FileSystem } from '../env/index.ts'

/**
 * Returns `files` without any sync. Order and atomicity of renames stay: only a crash of the machine makes a
 * difference.
 */
export const unsyncedFileSystem = (files: FileSystem): FileSystem => ({
  ...files,
  open: async (path, how) => unsyncedFile(await files.open(path, how)),
  syncDirectory: async () => undefined,
})

const unsyncedFile = (file: FileHandle): FileHandle => ({
  write: (bytes, position) => file.write(bytes, position),
  writeDurably: (bytes, position) => file.write(bytes, position),
  read: (position, length) => file.read(position, length),
  readNow: (target, position) => file.readNow(target, position),
  syncData: async () => undefined,
  truncate: (sizeBytes) => file.truncate(sizeBytes),
  preallocate: (sizeBytes) => file.preallocate(sizeBytes),
  sizeBytes: () => file.sizeBytes(),
  linkCount: () => file.linkCount(),
  close: () => file.close(),
})
