// Key index, value files and keyring on a simulated disk of limited size, with a model of the keys.
import { type Key, type LeaseId, NO_LEASE, leaseId } from '#src/base/index.ts'
import { type SeededRandom, seededRandom } from '#support/base.ts'
import { Keyring, sealedFileSystem } from '#src/storage/encryption/index.ts'
import { OldDataKeys } from '#src/storage/encryption/old-data-keys.ts'
import { testKey } from '#support/storage/encryption.ts'
import { type Backend, type FileHandle, silentLogger } from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'
import { type Store, hintOf } from '#src/core/mvcc/index.ts'
import { OPEN_END } from '#src/core/mvcc/keys/key-index.ts'
import { RangeQuery } from '#src/core/mvcc/read/range.ts'
import { MemoryBackend, RowList, deleteRange, key, openStore, startRange } from '#support/core/mvcc.ts'
import { openDiskStore } from '#src/storage/index.ts'
import { SimFileSystem, type SimFileSystemOptions } from '../support/sim-file-system.ts'

export const MEMBER = '/member'
export const STORE = `${MEMBER}/store`
const DIRECTORIES = { memberDir: MEMBER, snapDir: `${MEMBER}/snap`, walDir: `${MEMBER}/wal` }
const COMMITS = Buffer.from('commits')
/** Each value begins with this many random bytes, by which it is found in files. */
const MARK_BYTES = 12

export interface MachineOptions {
  readonly fileBytes: number
  readonly isSealed?: boolean
  /** The catalogue's batches stay in the drive's cache until any other sync, as on macOS. */
  readonly hasDriveCache?: boolean
  readonly needsFullSync?: boolean
}

export class SpaceMachine {
  readonly random: SeededRandom
  readonly fs: SimFileSystem
  readonly clock = new HandClock({ turns: 'process' })
  readonly live = new Map<Key, { readonly value: Buffer; readonly lease: LeaseId }>()
  /** Marks of all values that were deleted or replaced. */
  readonly deleted: Buffer[] = []
  /** Length to which the names of keys are padded. */
  keyBytes = 0
  capacityBytes = Infinity
  /** Number of the disk's operation from which on others have filled it. */
  fullAt = Infinity
  /** Highest use of the disk. */
  peakBytes = 0
  /** Set when a commit or a batch of the catalogue has failed, which ends a member. */
  hasFailed = false
  /** Number of the last commit that was reported as durable. */
  commits = 0
  catalogue = new MemoryBackend()
  backend!: Backend
  store!: Store
  keyring: Keyring | undefined
  readonly #options: MachineOptions
  #durableBatches = 0
  #lastCommit: Promise<void> = Promise.resolve()
  #failed!: Promise<never>
  #fail!: (error: unknown) => void

  constructor(seed: number, options: MachineOptions) {
    this.random = seededRandom(seed)
    this.#options = options
    const fs = (this.fs = new SimFileSystem({ random: this.random.fork() }))
    const [open, syncDirectory] = [fs.open.bind(fs), fs.syncDirectory.bind(fs)]
    fs.open = async (path, how) => this.#limited(await open(path, how))
    fs.syncDirectory = (path) => this.#fullSync(syncDirectory(path))
  }

  async open(): Promise<this> {
    const { fs, clock } = this
    const { fileBytes, isSealed = false, needsFullSync = false } = this.#options
    this.hasFailed = false
    this.#lastCommit = Promise.resolve()
    this.#failed = new Promise((_, reject) => (this.#fail = reject))
    const fail = this.#fail
    this.#failed.catch(() => (this.hasFailed = true))
    await fs.makeDirectory(STORE)
    if (isSealed) {
      const keys = [testKey('a'), testKey('b')]
      this.keyring = (await Keyring.read(fs, MEMBER, keys)) ?? (await Keyring.create(fs, MEMBER, [testKey('a')]))
    }
    this.backend = await openDiskStore(STORE, {
      clock,
      fileBytes,
      needsFullSync,
      hintOf,
      logger: silentLogger,
      fs: this.keyring === undefined ? fs : sealedFileSystem(fs, this.keyring),
      freeBytes: async () => this.capacityBytes - (await this.usedBytes()) - fileBytes / 8,
      openCatalogue: async () => this.#openCatalogue(),
    })
    const onRows = (): void => void this.commit().catch(fail)
    this.store = await openStore(this.backend, { clock, compactionSleepMs: 0, cacheBytes: 0, onRows, onFailure: fail })
    return this
  }

  /** Cuts the power. */
  async crash(options: Partial<SimFileSystemOptions> = {}): Promise<void> {
    const [store, backend] = [this.store, this.backend]
    // Nothing of this life may reach the disk any more.
    this.fs.crash({ random: this.random, crashAt: 1 })
    await Promise.allSettled([this.fs.remove('/nothing')])
    const batches = this.#options.hasDriveCache === true ? this.#durableBatches : Infinity
    const catalogue = this.catalogue.crashed(batches)
    await Promise.allSettled([store.close(), this.#lastCommit])
    await Promise.allSettled([backend.close()])
    this.catalogue = catalogue
    this.fs.crash({ random: this.random, ...options })
    this.fullAt = Infinity
  }

  /**
   * Applies `count` random transactions on up to `keys` keys: puts, with and without leases, deletes and revocations.
   */
  async write(count: number, keys: number, valueBytesMax: number): Promise<void> {
    const { random } = this
    const name = (): Key => key(`/keys/${random.below(keys)}`.padEnd(this.keyBytes, '.'))
    for (let i = 0; i < count; i++) {
      const txn = this.store.beginWrite()
      const lease = leaseId(BigInt(1 + random.below(40)))
      const kind = random.weighted([
        [76, 'put'],
        [20, 'delete'],
        [4, 'revoke'],
      ])
      const names = new Set(Array.from({ length: 1 + random.below(4) }, name))
      const leased = [...this.live].flatMap(([one, state]) => (state.lease === lease ? [one] : []))
      for (const one of kind === 'revoke' ? leased : names) {
        const before = this.live.get(one)
        if (before !== undefined) this.deleted.push(before.value.subarray(0, MARK_BYTES))
        this.live.delete(one)
        if (kind !== 'put') deleteRange(txn, one, undefined)
        else {
          const value = Buffer.concat([random.bytes(MARK_BYTES), Buffer.alloc(random.below(valueBytesMax), 7)])
          const state = { value, lease: random.chance(30) ? lease : NO_LEASE }
          txn.put(one, value, state.lease)
          this.live.set(one, state)
        }
      }
      txn.end()
      if (random.chance(10)) await this.commit()
    }
    await this.commit()
  }

  commit(): Promise<void> {
    const { store, backend } = this
    this.#lastCommit = this.#lastCommit.then(async () => {
      const sink = new RowList()
      const token = store.collectRows(sink)
      const number = this.commits + 1
      sink.put('meta', COMMITS, Buffer.from(String(number)))
      sink.put('lease', Buffer.of(number % 7), Buffer.from('a lease'))
      await backend.write(sink.rows)
      this.commits = number
      await this.clock.yieldTurn()
      store.flushed(token)
    })
    return this.#lastCommit
  }

  async compact(): Promise<void> {
    await Promise.race([this.store.compact(this.store.revision).swept, this.#failed])
  }

  /** Does what a member does. */
  async defragment(): Promise<void> {
    await Promise.race([this.store.defragment(), this.#failed])
    await this.commit()
    await this.backend.reclaim()
    this.store.noteReclaimed()
  }

  async rotate(): Promise<void> {
    await this.keyring!.useKeys([testKey('b'), testKey('a')])
  }

  /** Returns the lines that were logged. */
  async dropOldKeys(walDir = DIRECTORIES.walDir): Promise<string[]> {
    const lines: string[] = []
    const info = (message: string, fields = {}): void => void lines.push([message, ...Object.values(fields)].join(', '))
    await new OldDataKeys(
      this.keyring!,
      { ...DIRECTORIES, walDir },
      { fs: this.fs, logger: { ...silentLogger, info } },
    ).look()
    return lines
  }

  /** @throws Error unless the store has all commits, and a read gives the keys of the model */
  async check(): Promise<void> {
    const stored = Number(Buffer.from(this.backend.get('meta', COMMITS) ?? []).toString())
    if (stored < this.commits) throw new Error(`commit ${this.commits} is lost`)
    const found = await new Promise<Parameters<Parameters<typeof startRange>[2]>[0]>((resolve) =>
      startRange(this.store, new RangeQuery(key('\0'), OPEN_END), resolve),
    )
    const values = [...this.live].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, { value }]) => value)
    const kvs = found.kind === 'ok' ? found.kvs : []
    if (kvs.length !== values.length || !values.every((value, i) => Buffer.from(kvs[i]!).includes(value)))
      throw new Error('the keys differ from the model')
  }

  async files(): Promise<Buffer[]> {
    return (await this.fs.list(STORE)).flatMap((name) => {
      try {
        const { buffer, byteOffset, length } = this.fs.content(`${STORE}/${name}`)
        return [Buffer.from(buffer, byteOffset, length)]
      } catch {
        // Removed since the listing.
        return []
      }
    })
  }

  async usedBytes(): Promise<number> {
    return (await this.files()).reduce((sum, { length }) => sum + length, 0)
  }

  /** Returns how many of `marks` the files of the store hold. */
  async holds(marks: readonly Uint8Array[]): Promise<number> {
    const all = Buffer.concat(await this.files())
    return marks.filter((mark) => all.includes(mark as Buffer)).length
  }

  #mustHaveSpace(bytes: number): void {
    if (this.fs.operations + 1 >= this.fullAt || bytes > this.capacityBytes)
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' })
  }

  #limited(file: FileHandle): FileHandle {
    const limited =
      (write: FileHandle['write']): FileHandle['write'] =>
      async (bytes, position) => {
        const usedBytes = (await this.usedBytes()) + Math.max(0, position + bytes.length - (await file.sizeBytes()))
        // A write that finds the disk full has written a part.
        if (this.fs.operations + 1 >= this.fullAt) await write(bytes.subarray(0, bytes.length >> 1), position)
        this.#mustHaveSpace(usedBytes)
        this.peakBytes = Math.max(this.peakBytes, usedBytes)
        await write(bytes, position)
      }
    return {
      ...file,
      write: limited((bytes, position) => file.write(bytes, position)),
      writeDurably: limited((bytes, position) => file.writeDurably(bytes, position)),
      syncData: () => this.#fullSync(file.syncData()),
    }
  }

  async #fullSync(sync: Promise<void>): Promise<void> {
    const { length } = this.catalogue.batches
    await sync
    this.#durableBatches = Math.max(this.#durableBatches, length)
  }

  /** Stands for LevelDB. A crash can come before and after each batch, and a batch needs space. */
  #openCatalogue(): Backend {
    const { catalogue, fs } = this
    const nothing = async (): Promise<void> => undefined
    this.#durableBatches = catalogue.batches.length
    return {
      get: (bucket, name) => catalogue.get(bucket, name),
      scan: (bucket, lo, hi) => catalogue.scan(bucket, lo, hi),
      view: () => catalogue.view(),
      write: async (rows) => {
        this.hasFailed ||= fs.operations + 1 >= this.fullAt
        this.#mustHaveSpace(0)
        await fs.remove('/nothing')
        await catalogue.write(rows)
        await fs.remove('/nothing')
      },
      sync: nothing,
      reclaim: nothing,
      close: nothing,
    }
  }
}
