// Opens the store of a stopped server.
import { type Backend, silentLogger } from '#src/env/index.ts'
import { nodeFileSystem, systemClock } from '#src/host/index.ts'
import { hintOf } from '#src/core/mvcc/index.ts'
import { openDiskStore } from '#src/storage/index.ts'

export const openStoreIn = (directory: string, { syncWrites = true, fs = nodeFileSystem() } = {}): Promise<Backend> =>
  openDiskStore(directory, { fs, clock: systemClock, logger: silentLogger, hintOf, syncWrites })
