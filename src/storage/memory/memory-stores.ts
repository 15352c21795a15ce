// In-memory stand-ins for a member's two store directories. They survive a stop, so that the member can be restarted.

import type { Backend, BackendDirectories, StoreDirectory } from '../../env/index.ts'
import { VolatileBackend } from './volatile-backend.ts'
import type { MemoryDisk } from './memory-disk.ts'

export class MemoryStores implements BackendDirectories {
  readonly #disk: MemoryDisk
  readonly #stores = new Map<StoreDirectory, Backend>()

  constructor(disk: MemoryDisk) {
    this.#disk = disk
  }

  async list(): Promise<readonly StoreDirectory[]> {
    return [...this.#stores.keys()].sort()
  }

  async open(directory: StoreDirectory): Promise<Backend> {
    return this.#stores.getOrInsertComputed(directory, () => new VolatileBackend(this.#disk))
  }

  async sync(): Promise<void> {}

  async setAside(directory: StoreDirectory): Promise<void> {
    this.#stores.delete(directory)
  }

  async remove(directory: StoreDirectory): Promise<void> {
    this.#stores.delete(directory)
  }
}
