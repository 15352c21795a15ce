// Limits the number of client connections by the process's limit of open files.

import { valueFilesMaxOf } from '../../storage/index.ts'

/** File descriptors that are set aside for the WAL, LevelDB and the peer port. */
const RESERVED_FILES = 150

/** Returns the maximum of connections. It is at least a quarter of the file limit, or the server would be useless. */
export const connectionsMaxOf = (openFilesMax: number, quotaBytes: number): number =>
  Math.max(openFilesMax - RESERVED_FILES - valueFilesMaxOf(quotaBytes), Math.floor(openFilesMax / 4))
