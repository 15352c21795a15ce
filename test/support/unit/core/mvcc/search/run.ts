// One store of the search beside its model: its turns, commits, restarts and snapshots.

import { type Key, type LeaseId, NO_LEASE } from '#src/base/index.ts'
import type { StoredChange } from '#src/core/mvcc/change.ts'
import type { RevisionLog } from '#src/core/mvcc/log/revision-log.ts'
import { IndexRebuilder } from '#src/core/mvcc/index-rebuilder.ts'
import type { Steps } from '#src/core/mvcc/slices.ts'
import type { Store } from '#src/core/mvcc/store.ts'
import { type Backend, type BackendRow, silentLogger } from '#src/env/index.ts'
import type { SeededRandom } from '../../../base.ts'
import { HandClock } from '../../../env.ts'
import { openStore, RowList } from '../../mvcc.ts'
import { Model } from '../model.ts'
import { check } from './check.ts'
import type { Disk } from './disk.ts'
import { Draws } from './draws.ts'
import { revisionId, type Row, Rows } from './rows.ts'
import { Watchers } from './watchers.ts'

const KEPT_MAX = 200
const TURNS_MAX = 50_000
/** Each batch stores its number here, as a member stores its applied index. */
const BATCH_KEY = Buffer.from('batch')

export interface SearchOptions {
  readonly newDisk: (random: SeededRandom) => Disk
  /** As for `Draws`. */
  readonly isLarge: boolean
}

/** State of the backend after a batch. */
interface Mark {
  readonly revision: number
  readonly compactRevision: number
  readonly rows: Rows
}

export class Run {
  readonly random: SeededRandom
  readonly draws: Draws
  readonly putPercent: number
  readonly count: (what: string) => void
  readonly model = new Model()
  /** Expected hashes of compactions: revision to hash and previous compact revision. */
  readonly compactionHashes = new Map<number, { hash: number; whole: number; previous: number }>()
  clock = new HandClock()
  /** The last one is the store's. Reads may go on on the others. */
  readonly disks: Disk[]
  backend!: Backend
  store!: Store
  log!: RevisionLog
  watchers!: Watchers
  published: readonly StoredChange[] | undefined
  /** Disk space that background work may take. */
  freeBytes = Infinity
  readonly #options: SearchOptions
  /** One mark for the empty backend, and one for each collected batch. */
  readonly #marks: Mark[] = [{ revision: 1, compactRevision: -1, rows: new Rows() }]
  /** Number of the last batch that the backend has acknowledged. */
  #written = 0
  #writes = 0
  /** Batches collected and not yet given to the backend, oldest first. */
  #collected: { rows: readonly BackendRow[]; token: number; number: number }[] = []
  /** Work in progress; it checks itself. */
  readonly #waiting = new Set<Promise<void>>()
  readonly #failures: unknown[] = []
  readonly #fail = (error: unknown): void => void this.#failures.push(error)
  /** Values returned by the store, with copies to compare them with while they are held. */
  #kept: { bytes: Uint8Array; expected: Uint8Array }[] = []

  constructor(random: SeededRandom, options: SearchOptions, count: (what: string) => void) {
    this.random = random
    this.count = count
    this.#options = options
    this.draws = new Draws(random, options.isLarge)
    this.putPercent = random.pick([65, 80, 95])
    this.disks = [options.newDisk(random.fork())]
  }

  get disk(): Disk {
    return this.disks.at(-1)!
  }

  /** The rows of all acknowledged batches. */
  get rows(): Rows {
    return this.#marks[this.#written]!.rows
  }

  // Time

  /** Draws how long work takes: from a whole task in a turn, with blocking reads, to one step in a turn. */
  drawSpeed(): void {
    this.clock.lookMs = this.random.pick([0.001, 0.2, 0.2, 10, 10])
  }

  /** Runs the timers of the next `ms`. */
  pass(ms: number): void {
    const { clock } = this
    const { lookMs } = clock
    clock.lookMs = 0
    clock.tick(ms)
    clock.lookMs = lookMs
  }

  async turn(isEager = false): Promise<void> {
    for (const disk of this.disks) await disk.work?.()
    this.pass((await this.clock.turn()) ? 5 : 200)
    ;(this.watchers as Watchers | undefined)?.onTurn(isEager)
    if (this.#failures.length > 0) throw this.#failures[0]
  }

  /** Lets `promise` go on beside the next steps. */
  await(promise: Promise<void>): void {
    this.#waiting.add(promise)
    promise.then(
      () => this.#waiting.delete(promise),
      (error: unknown) => this.#waiting.delete(promise) && this.#fail(error),
    )
  }

  /** Waits for `promise`; background work goes on meanwhile. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isOver = false
    void Promise.allSettled([promise]).then(() => (isOver = true))
    await this.#until(() => isOver, 'a call returns')
    return promise
  }

  /** Like `finish`, for steps. */
  async complete<T>(steps: Steps<T>): Promise<T> {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return step.value
      if (step.value !== undefined) await this.finish(step.value)
      else if (this.random.chance(30)) await this.turn()
    }
  }

  /** Waits until all work is done and written. */
  async settle(): Promise<void> {
    const { store, watchers } = this
    const isQuiet = (): boolean => {
      this.commitIfIdle()
      return this.#waiting.size === 0 && !store.isCompacting
    }
    await this.#until(isQuiet, 'reads and background work end', true)
    await this.#until(() => watchers.areCurrent, 'watchers get all events', true)
    await this.#until(() => watchers.backlogBytes === 0, 'the hub frees its memory', true)
    check(store.writingBytes === 0, 'nothing is left to be written')
    this.#lookAgain()
  }

  async #until(isDone: () => boolean, what: string, isEager = false): Promise<void> {
    for (let turns = 0; !isDone(); turns++) {
      check(turns < TURNS_MAX, what)
      await this.turn(isEager)
    }
  }

  // Commits

  /** Collects pending rows; the backend gets them later. */
  collect(): void {
    const sink = new RowList()
    const token = this.store.collectRows(sink)
    check(!this.store.hasPendingRows, 'a commit takes everything')
    if (sink.rows.length === 0) return
    const { revision, compactRevision } = this.model
    const number = this.#marks.length
    sink.put('meta', BATCH_KEY, Buffer.from(String(number)))
    const before = this.#marks.at(-1)!
    const rows = before.rows.with(sink.rows)
    // A crash may follow any batch, though a later one would hide its fault.
    for (const id of rows.revisions)
      check(id >= revisionId(before.revision + 1, 0) || before.rows.revisions.has(id), 'a removed revision is back')
    for (const { main, sub } of this.model.rows())
      check(rows.revisions.has(revisionId(main, sub)), 'a batch loses a revision')
    this.#marks.push({ revision, compactRevision, rows })
    this.#collected.push({ rows: sink.rows, token, number })
  }

  /** Begins to write the oldest collected batch. */
  write(): void {
    const batch = this.#collected.shift()
    if (batch === undefined) return
    const { clock, store } = this
    this.#writes++
    const written = this.backend.write(batch.rows).then(async () => {
      check(this.#marks[batch.number]!.rows.has(batch.rows), 'rows stay as they are until they are written')
      this.#written = batch.number
      await clock.yieldTurn()
      this.#writes--
      store.flushed(batch.token)
      check(this.#collected.length + this.#writes > 0 === store.writingBytes > 0, 'bytes being written')
    })
    this.await(written)
  }

  commitIfIdle(): void {
    if (this.#writes === 0) this.#beginCommit()
  }

  async commit(): Promise<void> {
    this.#beginCommit()
    await this.#until(() => this.#writes === 0, 'writes end')
  }

  #beginCommit(): void {
    this.collect()
    while (this.#collected.length > 0) this.write()
  }

  // Restarts and snapshots

  /** Opens the store, and takes the model back to the last batch that the disk has. */
  async open(): Promise<void> {
    const { model } = this
    this.drawSpeed()
    await this.#openBackend()
    const number = Number(Buffer.from(this.backend.get('meta', BATCH_KEY) ?? []).toString())
    check(number >= this.#written - this.disk.lostBatchesMax, 'acknowledged batches are kept')
    this.#written = number
    this.#marks.length = number + 1
    const { revision, compactRevision } = this.#marks[number]!
    model.changes = model.changes.filter(({ main }) => main <= revision)
    model.compactions = model.compactions.filter((at) => at <= compactRevision)
    Object.assign(model, { revision, compactRevision })
    this.compactionHashes.clear()
    await this.#openStore()
    this.watchers = new Watchers(this.store, model, this.clock, this.random)
  }

  /** Stops in good order, in the middle of any work. */
  async close(): Promise<void> {
    this.watchers.close()
    await this.commit()
    await this.finish(this.store.close())
    // Closing the backend breaks snapshots off.
    this.#waiting.clear()
    await this.finish(this.backend.close())
    this.clock = new HandClock()
  }

  async crash(): Promise<void> {
    this.watchers.close()
    this.clock = new HandClock()
    // What needs no further turn still happens.
    await this.turn()
    this.#waiting.clear()
    this.#collected = []
    this.#writes = 0
    this.disk.crash()
  }

  /** Begins to read a snapshot, slowly. */
  async sendSnapshot(): Promise<void> {
    await this.#until(() => this.#writes === 0, 'writes end')
    const { clock, random, backend } = this
    const turnsMax = random.pick([1, 5, 30])
    const pause = async (): Promise<void> => {
      for (let turns = random.below(turnsMax); turns > 0; turns--) await clock.yieldTurn()
    }
    const read = this.rows.checkView(backend.view(), random.pick([1, 20_000, 2 ** 18]), pause)
    this.await(
      read.catch(
        (error: unknown) =>
          void (backend === this.backend && this.clock === clock && !this.store.isClosed && this.#fail(error)),
      ),
    )
  }

  /** Replaces the store by a copy on another disk, after `advance` has changed that. Reads and watchers go on. */
  async installSnapshot(advance: () => Promise<void>): Promise<void> {
    await this.commit()
    const { store, backend } = this
    this.disks.push(this.#options.newDisk(this.random.fork()))
    await this.#openBackend()
    await this.finish(this.backend.write(this.rows.all))
    await this.#openStore()
    await advance()
    this.await(store.adopt(this.store).then(() => backend.close()))
    this.store = store
    this.watchers.restored(store)
  }

  async #openBackend(): Promise<void> {
    const { random, clock } = this
    const backend = await this.finish(this.disk.open(this.clock, this.#fail, () => this.freeBytes))
    this.backend = backend
    // On a low disk a compaction only marks revisions, and leaves the rest to a defragmentation.
    if (random.chance(30)) backend.spareBytes = async () => random.pick([0, 0, 10_000])
    if (random.chance(30)) this.#misread(backend)
    if (random.chance(15)) return
    // A defragmentation then has many passes, as that of a large store.
    const makeRoom = backend.makeRoom?.bind(backend)
    const bytesMax = random.pick([1, 1, 40_000])
    backend.makeRoom = async () => {
      for (let turns = random.below(12); turns > 0; turns--) await clock.yieldTurn()
      return Math.min((await makeRoom?.()) ?? Infinity, 1 + random.below(bytesMax))
    }
  }

  /** Has some reads of single values fail, or return a wrong bit. The store must then read the whole row. */
  #misread(backend: Backend): void {
    const { below, chance } = this.random
    const readAt = backend.readAt?.bind(backend)
    if (readAt === undefined) return
    backend.readAt = (address, target) => {
      const isRead = readAt(address, target)
      if (!isRead || chance(80)) return isRead
      this.count('misread')
      target[below(target.length)]! ^= 1
      return chance(50)
    }
  }

  async #openStore(): Promise<void> {
    const { random, model, backend } = this
    const leases = new Map<Key, LeaseId>()
    const options = {
      clock: this.clock,
      logger: silentLogger,
      cacheBytes: this.draws.cacheBytes(),
      indexesAtOnce: random.chance(50),
      compactionBatchLimit: 1 + random.below(random.pick([30, 30, 2000])),
      compactionSleepMs: random.pick([0, 0, 10, 100]),
      onLeasedKey: (name: Key, lease: LeaseId) => leases.set(name, lease),
      onFailure: this.#fail,
    }
    const rebuilder = new IndexRebuilder(backend, options)
    if (random.chance(70)) await this.finish(rebuilder.scan())
    else receive(rebuilder, this.rows.of('key'), random)
    const store = await this.finish(openStore(backend, options, rebuilder))
    store.onCommit({ onTxn: (_revision, changes) => (this.published = changes) })
    this.store = store
    this.log = rebuilder.log
    check(store.revision === model.revision, `revision ${store.revision}, model ${model.revision}`)
    check(
      store.compactRevision === model.compactRevision,
      `compact revision ${store.compactRevision}, model ${model.compactRevision}`,
    )
    const leased = model.live(model.revision).filter(({ lease }) => lease !== NO_LEASE)
    check(leases.size === leased.length, `${leases.size} keys with leases restored, not ${leased.length}`)
    for (const { key: name, lease } of leased) check(leases.get(name) === lease, `lease of ${name}`)
  }

  // Values that were given out

  sameBytes(bytes: Uint8Array | undefined, expected: Uint8Array, what: string): void {
    check(bytes !== undefined && Buffer.compare(bytes, expected) === 0, what)
    if (this.#kept.push({ bytes, expected }) > 2 * KEPT_MAX) this.#lookAgain()
  }

  /** Checks that values returned earlier stay unchanged when rows move. */
  #lookAgain(): void {
    for (const { bytes, expected } of this.#kept)
      check(Buffer.compare(bytes, expected) === 0, 'a value changed after it was given out')
    this.#kept = this.#kept.slice(-KEPT_MAX)
  }
}

/** Restores rows like a received store: in reused memory, in slices of any length. */
function receive(rebuilder: IndexRebuilder, rows: Row[], random: SeededRandom): void {
  while (rows.length > 0) {
    const borrowed = rows
      .splice(0, random.below(6))
      .map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
    rebuilder.add(borrowed)
    for (const { key, value } of borrowed) {
      key.fill(0xff)
      value.fill(0xff)
    }
  }
  rebuilder.end()
}
