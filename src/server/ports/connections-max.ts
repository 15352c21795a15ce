// Limits the number of client connections by the process's limit of open files.

import { valueFilesMaxOf } from '../../storage/index.js'

/** Reserved for the log, the store's catalogue and the peer port. */
const RESERVED_FILES = 150

/** Leaves at least a quarter of the files to clients, since a server without connections is useless. */
export const connectionsMaxOf = (openFilesMax: number, quotaBytes: number): number =>
  Math.max(openFilesMax - RESERVED_FILES - valueFilesMaxOf(quotaBytes), Math.floor(openFilesMax / 4))
