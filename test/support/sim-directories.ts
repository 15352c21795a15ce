// The two directories of a store, in memory. Creating, filling and removing them are operations of the simulated disk,
// so that a crash can happen at each; the result of a finished write is durable (test/support/sim-backend.ts).
import type { Backend, BackendDirectories, BackendRow, Clock, Random, StoreDirectory } from '#src/env/index.ts'
import { SimBackend } from './sim-backend.ts'
import type { SimFileSystem } from './sim-file-system.ts'

export interface SimDirectoriesOptions {
  readonly clock: Clock
  readonly random: Random
}

const ROOT = '/stores'

export class SimDirectories implements BackendDirectories {
  readonly stores = new Map<StoreDirectory, SimBackend>()
  readonly #fs: SimFileSystem
  #options: SimDirectoriesOptions

  constructor(fs: SimFileSystem, options: SimDirectoriesOptions) {
    this.#fs = fs
    this.#options = options
  }

  crash(options: SimDirectoriesOptions): void {
    this.#options = options
    for (const store of this.stores.values()) store.crash({ ...options, writeMsMax: 0 })
  }

  loseJournals(): void {
    for (const store of this.stores.values()) store.loseJournal()
  }

  async list(): Promise<readonly StoreDirectory[]> {
    return [...this.stores.keys()].sort()
  }

  async open(directory: StoreDirectory): Promise<Backend> {
    await this.#operation()
    const store = this.stores.get(directory) ?? new SimBackend({ ...this.#options, writeMsMax: 0 })
    this.stores.set(directory, store)
    // LevelDB turns its journal into a table when it opens.
    await store.sync()
    return {
      get: (bucket, key) => store.get(bucket, key),
      scan: (bucket, lo, hi) => store.scan(bucket, lo, hi),
      view: () => store.view(),
      write: async (rows: readonly BackendRow[]) => {
        await this.#operation()
        await store.write(rows)
      },
      sync: () => store.sync(),
      reclaim: () => store.reclaim(),
      close: () => store.close(),
    }
  }

  async sync(): Promise<void> {
    await this.#operation()
  }

  async setAside(directory: StoreDirectory): Promise<void> {
    await this.remove(directory)
  }

  async remove(directory: StoreDirectory): Promise<void> {
    await this.#operation()
    this.stores.delete(directory)
  }

  /** One more point at which the machine may crash. */
  async #operation(): Promise<void> {
    await this.#fs.makeDirectory(ROOT)
  }
}
