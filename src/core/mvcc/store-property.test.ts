// Compares the store with a simple model (test/support/unit/core/mvcc/model.ts) over random transactions, reads at any
// revision, compactions in any state of progress, hashes, commits, crashes and restarts.
import t from 'tap'
import { EMPTY_BYTES, type Key, type LeaseId, leaseId, NO_LEASE } from '../../base/index.js'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.js'
import { type Backend, type BackendRow, type BackendSlice, type Random, silentLogger } from '../../env/index.js'
import type { StoredChange } from './change.js'
import { isDeadRowKey } from './log/chunk.js'
import { OPEN_END } from './keys/key-index.js'
import { RangeQuery, SortOrder, SortTarget } from './read/range.js'
import { Restore } from './restore.js'
import { RowMemory } from './log/row-memory.js'
import { awaitSteps, type Steps } from './slices.js'
import type { Store } from './store.js'
import {
  deleteRange,
  key,
  MemoryBackend,
  openStore,
  RowList,
  rangeOf,
  startRange,
  type RangeOutcome,
} from '#support/core/mvcc.js'
import { coldBackend, movingAddresses } from '#support/core/mvcc/cold.js'
import { quickClock } from '#support/env.js'
import { Model, storedValue } from '#support/core/mvcc/model.js'

const SEEDS = 24
const STEPS = 300
const KEPT_MAX = 400

/** State of the backend after a batch. */
interface Mark {
  readonly revision: number
  readonly compactRevision: number
}

class Run {
  readonly seed: number
  readonly random: Random
  model = new Model()
  backend = new MemoryBackend()
  clock = quickClock()
  store!: Store
  /** Whether reads may have to wait for the disk. */
  isSlow = false
  leases = new Map<Key, LeaseId>()
  /** Batches collected and not yet in the backend, oldest first. */
  writing: { rows: readonly BackendRow[]; token: number; mark: Mark }[] = []
  /** One mark per batch of the backend. */
  marks: Mark[] = []
  /** Expected hashes of compactions: revision to hash and previous compact revision. */
  compactionHashes = new Map<number, { hash: number; whole: number; previous: number }>()
  /** Sliced reads and hashes in progress; they check themselves. */
  waiting = new Set<Promise<void>>()
  failure: unknown
  /** Values returned by the store, with copies to compare them with while they are held. */
  kept: { bytes: Uint8Array; expected: Uint8Array }[] = []
  published: StoredChange[] = []
  counts = { txns: 0, ranges: 0, hashes: 0, compactions: 0, defragmentations: 0, crashes: 0, histories: 0, lost: 0 }

  constructor(seed: number) {
    this.seed = seed
    this.random = seededRandom(seed)
  }

  check(ok: boolean, what: string): void {
    if (!ok) throw new Error(`SEED=${this.seed}: ${what}`)
  }

  chance(percent: number): boolean {
    return this.random.below(100) < percent
  }

  async open(): Promise<void> {
    this.clock = quickClock()
    this.leases = new Map()
    this.published = []
    const options = {
      clock: this.clock,
      cacheBytes: this.random.below(3) * 30_000,
      compactionBatchLimit: 1 + this.random.below(30),
      onLeasedKey: (name: Key, lease: LeaseId) => this.leases.set(name, lease),
      onFailure: (error: unknown) => (this.failure ??= error),
    }
    this.isSlow = this.chance(50)
    const backend: Backend = this.isSlow ? this.onSlowDisk() : this.backend
    if (this.seed % 2 === 0) Object.assign(backend, movingAddresses(this.backend))
    if (this.chance(50)) {
      backend.spareBytes = async () => this.random.below(3) * 10_000
      backend.makeRoom = async () => 1 + this.random.below(40_000)
    }
    this.store = await openStore(backend, options, this.chance(50) ? await this.restore(backend) : undefined)
    this.store.onCommit({ onTxn: (_revision, changes) => this.published.push(...changes!) })
    this.clock.turns = 'hand'
    this.clock.lookMs = 10
    this.checkRestored()
  }

  /** Returns the backend with reads that take up to three turns. */
  onSlowDisk(): Backend {
    const { clock } = this
    const random = seededRandom(this.random.below(2 ** 31))
    return coldBackend(this.backend, async () => {
      for (let turns = random.below(4); turns > 0; turns--) await clock.yieldTurn()
    })
  }

  /** Restores rows like a received store: in reused memory, in slices of any length. */
  async restore(backend: Backend): Promise<Restore> {
    const rowMemory = new RowMemory()
    const restore = new Restore(backend, {
      logger: silentLogger,
      cacheBytes: this.random.below(3) * 30_000,
      rowMemory,
    })
    const rows: BackendSlice[number][] = []
    for await (const slice of this.backend.scan('key', EMPTY_BYTES, undefined)) rows.push(...slice)
    for (let i = 0; i < rows.length;) {
      const end = i + this.random.below(6)
      const lent = rows.slice(i, end).map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) }))
      restore.add(lent)
      for (const { key, value } of lent) {
        key.fill(0xff)
        value.fill(0xff)
      }
      i = end
    }
    restore.end()
    return restore
  }

  checkRestored(): void {
    const { store, model } = this
    this.check(store.revision === model.revision, `revision ${store.revision}, model ${model.revision}`)
    this.check(
      store.compactRevision === model.compactRevision,
      `compact revision ${store.compactRevision}, model ${model.compactRevision}`,
    )
    const leased = model.live(model.revision).filter(({ lease }) => lease !== NO_LEASE)
    this.check(
      this.leases.size === leased.length,
      `${this.leases.size} keys with leases restored, not ${leased.length}`,
    )
    for (const { key: name, lease } of leased) this.check(this.leases.get(name) === lease, `lease of ${name}`)
  }

  name(): Key {
    return key(String.fromCharCode(97 + this.random.below(5)) + (this.chance(50) ? String(this.random.below(4)) : ''))
  }

  end(): Key | undefined {
    return this.chance(40) ? undefined : this.chance(40) ? OPEN_END : this.name()
  }

  value(): Uint8Array {
    const size = this.chance(85) ? this.random.below(20) : this.random.below(this.chance(80) ? 9000 : 40_000)
    return Buffer.alloc(size, 97 + this.random.below(4))
  }

  lease(): LeaseId {
    return this.chance(70) ? NO_LEASE : leaseId(this.random.uint64())
  }

  async txn(): Promise<void> {
    const { model } = this
    const txn = this.store.beginWrite()
    const main = model.revision + 1
    let sub = 0
    this.check(txn.beginRevision === model.revision, 'begin revision')
    for (let i = this.chance(60) ? 1 : this.random.below(6); i > 0; i--) {
      if (this.chance(65)) {
        const name = this.name()
        const bytes = this.value()
        const lease = this.lease()
        txn.put(name, bytes, lease)
        this.check(txn.revision === main, `put of ${name}`)
        model.put(main, sub++, name, bytes, lease)
      } else {
        const name = this.name()
        const end = this.end()
        const expected = model.inRange(main, name, end).map((change) => change.key)
        const deleted = deleteRange(txn, name, end)
        this.check(deleted.join() === expected.join(), `deleted ${deleted.join()}, not ${expected.join()}`)
        for (const gone of deleted) model.delete(main, sub++, gone)
      }
      if (this.chance(40)) this.range()
      if (this.chance(20)) await this.clock.turn()
      const name = this.name()
      const live = model.inRange(main, name, undefined)[0]
      const kv = await this.complete(txn.kvSteps(name))
      if (live === undefined) this.check(kv === undefined, 'no value inside the transaction')
      else this.sameBytes(kv, storedValue(live), 'value inside the transaction')
    }
    this.published = []
    const revision = txn.end()
    const changes = this.published
    if (sub > 0) model.revision = main
    this.check(revision === model.revision && this.store.revision === revision, 'revision after the transaction')
    this.check(changes.length === sub, 'all changes are published')
    const made = model.changes.slice(model.changes.length - sub)
    for (const [i, change] of changes.entries()) this.checkChange(change, made[i]!)
    this.counts.txns++
  }

  /** Runs `steps` to their end; background work goes on while they wait. */
  async complete<T>(steps: Steps<T>): Promise<T> {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return step.value
      const wait = { isOver: step.value === undefined }
      const over = step.value?.finally(() => (wait.isOver = true))
      while (!wait.isOver) await this.clock.turn()
      await over
    }
  }

  checkChange(change: StoredChange, expected: Model['changes'][number]): void {
    this.check(
      change.key === expected.key &&
        change.main === expected.main &&
        change.sub === expected.sub &&
        change.kind === (expected.value === undefined ? 'delete' : 'put') &&
        change.create === expected.create,
      `change ${change.main}.${change.sub} of ${change.key}`,
    )
    if (expected.value !== undefined) this.sameBytes(change.kv, storedValue(expected), 'event bytes')
  }

  query(): RangeQuery {
    const { revision, compactRevision } = this.model
    const query = new RangeQuery(this.chance(20) ? key('\0') : this.name(), this.end())
    if (this.chance(60))
      query.revision = Math.max(compactRevision, 0) + this.random.below(revision - compactRevision + 2)
    if (this.chance(5)) query.revision = this.random.below(revision + 3) - 1
    if (this.chance(40)) query.limit = this.random.below(5) - 1
    query.countOnly = this.chance(10)
    query.keysOnly = this.chance(25)
    query.order = this.random.below(3) as SortOrder
    query.target = this.random.below(5) as SortTarget
    if (this.chance(10)) query.minMod = this.random.below(revision + 1)
    if (this.chance(10)) query.maxMod = this.random.below(revision + 1)
    if (this.chance(10)) query.minCreate = this.random.below(revision + 1)
    if (this.chance(10)) query.maxCreate = this.random.below(revision + 1)
    return query
  }

  range(): void {
    const query = this.query()
    const expected = this.model.range(query)
    const check = (read: (done: (outcome: RangeOutcome) => void) => void, name: string): void => {
      const finished = new Promise<void>((resolve, reject) => {
        read((outcome) => {
          try {
            this.same(outcome, expected, name)
            resolve()
          } catch (error) {
            reject(error instanceof Error ? error : new Error(name, { cause: error }))
          }
        })
      })
      this.await(finished)
    }
    check((done) => startRange(this.store, query, done), 'range')
    check((done) => startRange(this.store, query, done, 1 + this.random.below(20_000)), 'encoded range')
    if (!this.isSlow) this.same(rangeOf(this.store, query), expected, 'range in one go')
    this.counts.ranges++
  }

  hash(): void {
    const { model, store } = this
    const at = this.chance(30) ? 0 : this.random.below(model.revision + 2)
    const revision = at === 0 ? model.revision : at
    const { compactRevision } = model
    const cached = this.compactionHashes.get(at)
    const expected =
      at === 0 || (at >= compactRevision && at <= model.revision)
        ? [model.hashKv(revision, false), model.hashKv(revision, true)]
        : undefined
    const finished = store.hashKv(at).then((outcome) => {
      if (outcome.kind !== 'ok') {
        this.check(outcome.kind === (at > model.revision ? 'future' : 'compacted'), `hash: ${outcome.kind}`)
        this.check(expected === undefined, `hash at ${at} was refused`)
      } else if (cached !== undefined && outcome.compactRevision === cached.previous) {
        this.check(outcome.hash === cached.hash, `hash of the compaction at ${at}`)
        this.check((outcome.wholeHash ?? outcome.hash) === cached.whole, `whole hash of the compaction at ${at}`)
      } else {
        this.check(outcome.hash === expected?.[0], `hash at ${at}, compacted at ${compactRevision}`)
        this.check((outcome.wholeHash ?? outcome.hash) === expected?.[1], `whole hash at ${at}`)
        if (outcome.hash !== (outcome.wholeHash ?? outcome.hash)) this.counts.lost++
        this.check(outcome.compactRevision === compactRevision && outcome.hashRevision === revision, 'hash revisions')
      }
    })
    this.await(finished)
    this.counts.hashes++
  }

  async history(): Promise<void> {
    const { model, store } = this
    const from = Math.max(model.compactRevision, 1) + this.random.below(4)
    if (from > model.revision) return
    const to = from + this.random.below(model.revision - from + 1)
    const reader = store.history(from, to)
    const got: StoredChange[] = []
    for (let slice = reader.next(3); slice !== undefined; slice = reader.next(1 + this.random.below(5)))
      if (slice instanceof Promise) await this.complete(awaitSteps(slice))
      else got.push(...(slice as StoredChange[]))
    // At the compact revision itself, a change superseded within that revision may or may not remain.
    const isSure = ({ main }: { main: number }): boolean => main > model.compactRevision
    const expected = model.changes.filter(({ main }) => main >= from && main <= to)
    const sure = got.filter(isSure)
    this.check(sure.length === expected.filter(isSure).length, `history ${from} to ${to}: ${sure.length} changes`)
    for (const [i, change] of expected.filter(isSure).entries()) this.checkChange(sure[i]!, change)
    const available = model.available(model.compactRevision)
    for (const change of expected.filter((at) => !isSure(at) && available.has(at)))
      this.check(
        got.some(({ main, sub }) => main === change.main && sub === change.sub),
        `history lacks what compaction keeps`,
      )
    this.counts.histories++
  }

  compact(): void {
    const { model } = this
    const reborn = model.changes.findLast(({ isReborn, main }) => isReborn && main > model.compactRevision)
    const at =
      reborn !== undefined && this.chance(70)
        ? reborn.main
        : model.compactRevision - 1 + this.random.below(model.revision - model.compactRevision + 3)
    const previous = model.compactRevision
    const { kind } = this.store.compact(at)
    this.check(kind === (at <= previous ? 'compacted' : at > model.revision ? 'future' : 'ok'), `compact: ${kind}`)
    if (kind !== 'ok') return
    const [hash, whole] = [model.compactionHash(at, previous, false), model.compactionHash(at, previous, true)]
    this.compactionHashes.set(at, { hash, whole, previous })
    model.compactRevision = at
    model.compactions.push(at)
    this.counts.compactions++
  }

  /** Collects pending rows; the backend gets them later. */
  collect(): void {
    const sink = new RowList()
    const token = this.store.collectRows(sink)
    this.check(!this.store.hasPendingRows, 'a commit takes everything')
    const { revision, compactRevision } = this.model
    this.writing.push({ rows: sink.rows, token, mark: { revision, compactRevision } })
  }

  /** Writes the oldest collected batch to the backend. */
  async write(): Promise<void> {
    const batch = this.writing.shift()
    if (batch === undefined) return
    if (batch.rows.length > 0) {
      await this.backend.write(batch.rows)
      this.marks.push(batch.mark)
    }
    this.store.flushed(batch.token)
    this.lookAgain()
    this.check(this.writing.some(({ rows }) => rows.length > 0) === this.store.writingBytes > 0, 'bytes being written')
  }

  async commit(): Promise<void> {
    this.collect()
    while (this.writing.length > 0) await this.write()
    this.check(this.store.writingBytes === 0, 'nothing is left to be written')
  }

  async crash(): Promise<void> {
    const kept = this.marks.length - this.random.below(Math.min(this.marks.length, 6) + 1)
    const mark = this.marks[kept - 1] ?? { revision: 1, compactRevision: -1 }
    this.backend = this.backend.crashed(kept)
    this.marks.length = kept
    const model = new Model()
    model.changes = this.model.changes.filter(({ main }) => main <= mark.revision)
    model.revision = Math.max(mark.revision, 1)
    model.compactRevision = mark.compactRevision
    model.compactions = this.model.compactions.filter((at) => at <= mark.compactRevision)
    this.model = model
    this.compactionHashes.clear()
    this.waiting.clear()
    this.writing = []
    await this.open()
    this.counts.crashes++
  }

  await(promise: Promise<void>): void {
    this.waiting.add(promise)
    promise.then(
      () => this.waiting.delete(promise),
      (error: unknown) => {
        if (this.waiting.delete(promise)) this.failure ??= error
      },
    )
  }

  /** Waits for all background work, then checks the rows left on disk. */
  async settle(): Promise<void> {
    let quiet = 0
    for (let turns = 0; quiet < 3; turns++) {
      const moved = await this.clock.turn()
      await this.commit()
      quiet = moved ? 0 : quiet + 1
      this.check(turns < 10_000, 'background work ends')
    }
    this.check(this.waiting.size === 0, 'all reads were answered')
    const rows = this.model.rows()
    // The index forgets a key whose last row is a tombstone of the compact revision.
    const lastRows = [...new Map(rows.map((row) => [row.key, row])).values()]
    const keys = new Set(lastRows.filter((row) => row.value !== undefined || row.main > this.store.compactRevision))
    this.check(this.store.indexedKeys === keys.size, `${this.store.indexedKeys} keys indexed, not ${keys.size}`)
    const live = this.model.live(this.model.revision).length
    this.check(this.store.liveKeys === live, `${this.store.liveKeys} live keys, not ${live}`)
    const sizeBytes = this.store.storedBytes - 16_384
    this.check(sizeBytes === Math.ceil(this.backend.keyRowBytes / 4096) * 4096, `size ${sizeBytes} is counted right`)
    const restarted = await openStore(this.backend.crashed(Infinity))
    this.check(restarted.inUseBytes === this.store.inUseBytes, 'a start counts the same live bytes')
  }

  defragment(): void {
    this.await(this.store.defragment())
    this.counts.defragmentations++
  }

  /** Checks that a defragmentation leaves no dead revision, and frees the bytes that were not in use. */
  async defragmentFully(): Promise<void> {
    await this.settle()
    const { inUseBytes } = this.store
    this.defragment()
    await this.settle()
    const { storedBytes } = this.store
    this.check(storedBytes === this.store.inUseBytes, 'all stored bytes are in use')
    this.check(Math.abs(storedBytes - inUseBytes) <= 4096, `${inUseBytes} bytes were in use, ${storedBytes} are left`)
    for await (const slice of this.backend.scan('key', EMPTY_BYTES, undefined))
      this.check(!slice.some((row) => isDeadRowKey(row.key)), 'no chunk has a dead revision')
  }

  async step(): Promise<void> {
    const dice = this.random.below(100)
    if (dice < 35) await this.txn()
    else if (dice < 55) this.range()
    else if (dice < 60) this.hash()
    else if (dice < 63) await this.history()
    else if (dice < 67) this.compact()
    else if (dice < 73) this.collect()
    else if (dice < 80) await this.write()
    else if (dice < 82) await this.commit()
    else if (dice < 84) this.defragment()
    else if (dice < 97) await this.clock.turn()
    else if (dice < 98) await this.settle()
    else await this.crash()
    for (let i = 0; i < 3; i++) await Promise.resolve()
    if (this.failure !== undefined) throw new Error(`SEED=${this.seed}`, { cause: this.failure })
  }

  same(got: ReturnType<Model['range']>, expected: ReturnType<Model['range']>, what: string): void {
    this.check(got.kind === expected.kind, `${what}: ${got.kind}, not ${expected.kind}`)
    if (got.kind !== 'ok' || expected.kind !== 'ok') return
    const { revision, count, more, kvs } = expected
    this.check(got.revision === revision && got.count === count && got.more === more, `${what}: header`)
    this.check(got.kvs.length === kvs.length, `${what}: ${got.kvs.length} keys, not ${kvs.length}`)
    for (const [i, kv] of kvs.entries()) this.sameBytes(got.kvs[i], kv, `${what}: key ${i}`)
  }

  sameBytes(bytes: Uint8Array | undefined, expected: Uint8Array, what: string): void {
    this.check(bytes !== undefined && Buffer.compare(bytes, expected) === 0, what)
    this.kept.push({ bytes: bytes!, expected })
  }

  /** Checks that values returned earlier stay unchanged when rows move. */
  lookAgain(): void {
    for (const { bytes, expected } of this.kept)
      this.check(Buffer.compare(bytes, expected) === 0, 'a value changed after it was given out')
    if (this.kept.length > KEPT_MAX) this.kept = []
  }
}

t.test('the store agrees with a list of all changes, through compactions, defragmentations and crashes', async (t) => {
  const totals = {
    txns: 0,
    ranges: 0,
    hashes: 0,
    compactions: 0,
    defragmentations: 0,
    crashes: 0,
    histories: 0,
    lost: 0,
  }
  for (const seed of seedsToRun(SEEDS)) {
    const run = new Run(seed)
    await run.open()
    for (let i = 0; i < STEPS; i++) await run.step()
    await run.defragmentFully()
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += run.counts[name]
  }
  t.comment(`note: ${JSON.stringify(totals)}`)
  const { lost, ...steps } = totals
  t.ok(
    Object.values(steps).every((count) => count > SEEDS),
    'every kind of step was taken',
  )
  if (hasFixedSeeds()) t.ok(lost > 0, 'some puts were lost')
})
