// Opens the store of a stopped server.
import { type Backend, silentLogger } from '#src/env/index.js'
import { nodeFileSystem, systemClock } from '#src/host/index.js'
import { hintOf } from '#src/core/mvcc/index.js'
import { openDiskStore } from '#src/storage/index.js'

export const openStoreIn = (directory: string, { syncWrites = true, fs = nodeFileSystem() } = {}): Promise<Backend> =>
  openDiskStore(directory, { fs, clock: systemClock, logger: silentLogger, hintOf, syncWrites })
