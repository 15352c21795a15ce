// The search of the store, on its value files, plain and encrypted. The disk and the catalogue are simulated, so that a
// seed decides when each call ends and what a crash keeps.
//
// Runs: computing
import t from 'tap'
import { poison } from '#src/base/index.js'
import { hintOf } from '#src/core/mvcc/index.js'
import { type Backend, type Clock, type FileHandle, type Logger, type Sealer, silentLogger } from '#src/env/index.js'
import { Cipher, keyIdOf, type SecretKey } from '#src/storage/encryption/cipher.js'
import { sealedFileSystem } from '#src/storage/encryption/sealed-file-system.js'
import { openDiskStore } from '#src/storage/index.js'
import { NoRoom } from '#src/storage/values/disk-room.js'
import { HEAD_BYTES } from '#src/storage/values/file-format.js'
import { openSealedStore } from '#src/storage/values/sealed-store.js'
import { hasFixedSeeds, type SeededRandom, seedsToRun } from '#support/base.js'
import type { MemoryBackend } from '#support/core/mvcc.js'
import { check } from '#support/core/mvcc/search/check.js'
import { type Disk, MemoryDisk } from '#support/core/mvcc/search/disk.js'
import { searchStore } from '#support/core/mvcc/search/search.js'
import { testKey } from '#support/storage/encryption.js'
import { simCatalogues } from '../support/sim-catalogues.js'
import { SimFileSystem } from '../support/sim-file-system.js'

const DIRECTORY = '/member/store'
const BLOCKING_CALLS = new Set<string | symbol>(['readNow', 'touchNow', 'content', 'replace'])

/** Has each call of a file system, and of its files, wait before and after its effect. */
const slow = <T extends object>(target: T, wait: () => Promise<void> | undefined): T =>
  new Proxy(target, {
    get: (_, name) => {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      const call = (...args: unknown[]): unknown => Reflect.apply(member, target, args)
      if (BLOCKING_CALLS.has(name)) return call
      return async (...args: unknown[]) => {
        // A real read owns this memory from its start on.
        const scratch = name === 'read' ? (args[2] as Uint8Array | undefined) : undefined
        if (scratch !== undefined) poison?.(scratch)
        await wait()
        const result = await call(...args)
        scratch?.set(result as Uint8Array)
        await wait()
        if (name === 'open') return slow(result as FileHandle, wait)
        return scratch?.subarray(0, (result as Uint8Array).length) ?? result
      }
    },
  })

class FileDisk implements Disk {
  readonly lostBatchesMax = 0
  readonly #random: SeededRandom
  readonly #fs: SimFileSystem
  readonly #catalogues: MemoryBackend[] = []
  /** Newest first. Any start may add one, and so encrypt the store or change its key. */
  readonly #keys: SecretKey[] = []

  constructor(random: SeededRandom) {
    this.#random = random
    this.#fs = new SimFileSystem({ random })
  }

  async open(clock: Clock, onFailure: (error: unknown) => void, freeBytes: () => number): Promise<Backend> {
    const { below, chance, pick } = this.#random
    const latePercent = pick([2, 10, 30])
    const late = async (): Promise<void> => {
      for (let turns = chance(5) ? below(20) : 1; turns > 0; turns--) await clock.yieldTurn()
    }
    const fs = slow(this.#fs, () => (chance(latePercent) ? late() : undefined))
    const warn: Logger['warn'] = (_, { error } = {}) => {
      if (error !== undefined && !(error instanceof NoRoom)) onFailure(error)
    }
    const options = {
      fs,
      clock,
      hintOf,
      logger: { ...silentLogger, warn },
      onCorruption: onFailure,
      openCatalogue: simCatalogues(fs, this.#catalogues),
      fileBytes: pick([1, 5000, 40_000, 200_000, 2 ** 22]),
      freeBytes: async () => freeBytes(),
      needsFullSync: false,
    }
    await fs.makeDirectory(DIRECTORY)
    if (chance(20)) this.#keys.unshift(testKey(`the-data-key-${this.#keys.length}`))
    if (this.#keys.length === 0) return openDiskStore(DIRECTORY, options)
    // `openDiskStore` would import a module, which takes real time.
    return openSealedStore(options.openCatalogue, DIRECTORY, { ...options, fs: sealedFileSystem(fs, this.#sealer()) })
  }

  crash(): void {
    if (this.#random.chance(30)) this.#fs.endProcess()
    else this.#fs.crash({ random: this.#random })
  }

  async checkReclaimed(rowSizes: readonly number[]): Promise<void> {
    const fs = this.#fs
    check(fs.openHandles === 0, 'all files are closed')
    const names = (await fs.list(DIRECTORY)).filter((name) => name.endsWith('.val'))
    const stored = Buffer.concat(names.map((name) => fs.content(`${DIRECTORY}/${name}`)))
    const liveBytes = rowSizes.reduce((sum, size) => sum + HEAD_BYTES + size, 0)
    if (this.#keys.length === 0)
      check(stored.length === liveBytes, `files have ${stored.length} bytes, not ${liveBytes}`)
    for (const { id } of this.#keys.slice(1)) check(!stored.includes(id), `a value still needs ${id}`)
  }

  #sealer(): Sealer {
    const keys = [...this.#keys]
    const isStale = (sealed: Uint8Array): boolean => keyIdOf(sealed) !== keys[0]!.id
    return Object.assign(new Cipher(keys, this.#random.pick([50_000, 2 ** 32])), { isStale })
  }
}

t.test('the store on its files agrees with a list of all changes', async (t) => {
  // Rows in memory also lose acknowledged batches, as after a repair, and have no `fetch` in some runs.
  const newDisk = (random: SeededRandom): Disk => (random.chance(80) ? new FileDisk(random) : new MemoryDisk(random))
  const counts = await searchStore(seedsToRun(120), { newDisk, isLarge: true })
  t.comment(`note: ${JSON.stringify(counts)}`)
  const { lost = 0, ...steps } = counts
  const rare = Object.entries(steps).filter(([, count]) => count <= 24)
  if (hasFixedSeeds()) t.same([rare, lost > 0], [[], true], 'every kind of step was taken often, and puts were lost')
  else t.pass('no seed has failed')
})
