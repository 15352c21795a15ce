// Compares the store with a plain model (../model.ts) over a seeded history. A step only begins its work, which goes on
// in later turns, among the next steps. Each run draws its own weights of the steps, so that rare meetings are frequent
// in some.

import { equalBytes } from '#src/base/index.ts'
import { isDeadRowKey } from '#src/core/mvcc/log/chunk.ts'
import {
  measureRevisions,
  type RevisionRow,
  RevisionRowPacker,
  scanRevisions,
} from '#src/core/mvcc/log/revision-row-packer.ts'
import { NoRoom } from '#src/storage/values/disk-room.ts'
import { type SeededRandom, seededRandom } from '../../../base.ts'
import { MemoryBackend, openStore, rangeOf, RowList } from '../../mvcc.ts'
import { check } from './check.ts'
import { allKeys, checkCompactionHashes, compare, gets, hash, history, list, range, sameRange } from './reads.ts'
import { revisionId } from './rows.ts'
import { Run, type SearchOptions } from './run.ts'
import { conditions, slowRange } from './views.ts'
import { compact, fill, thinOut, txn } from './writes.ts'

const STEPS_PER_RUN = 200
/** Steps are slow among thousands of keys. */
const STEPS_PER_CROWDED_RUN = 50
/**
 * Counted beside the steps: hashes that met a put which etcd loses, views whose pin expired or whose client left, and
 * faulty reads of single values.
 */
const EVENTS = ['lost', 'revoked', 'canceled', 'misread']

/** The steps, with their usual weights. */
const STEPS: Record<string, readonly [number, (run: Run) => Promise<void> | void]> = {
  txn: [70, txn],
  range: [20, range],
  gets: [10, gets],
  compare: [3, compare],
  slowRange: [4, slowRange],
  conditions: [2, conditions],
  list: [2, (run) => run.await(list(run))],
  hash: [7, hash],
  history: [4, history],
  watch: [7, (run) => run.watchers.request(run.draws)],
  compact: [10, compact],
  hurry: [1, (run) => run.store.hurryCompaction()],
  defragment: [5, (run) => beginUpkeep(run, run.store.defragment())],
  reclaim: [2, (run) => beginUpkeep(run, run.backend.reclaim())],
  collect: [8, (run) => run.collect()],
  write: [10, (run) => run.write()],
  commit: [4, (run) => run.commit()],
  turn: [20, (run) => run.turn()],
  work: [10, work],
  overlap: [6, overlap],
  wait: [4, (run) => run.pass(run.random.pick([1000, 5000, 60_000, 300_000]))],
  speed: [3, (run) => run.drawSpeed()],
  space: [2, (run) => void (run.freeBytes = run.random.pick([0, 40_000, 100_000, 400_000, Infinity]))],
  resize: [2, ({ log, draws }) => log.resizeCaches(draws.cacheBytes(), draws.cacheBytes(), draws.cacheBytes())],
  age: [3, (run) => run.log.ageCaches()],
  send: [2, (run) => run.sendSnapshot()],
  install: [1, install],
  settle: [2, settle],
  restart: [1, (run) => run.close().then(() => reopen(run))],
  crash: [2, (run) => run.crash().then(() => reopen(run))],
}

/** Steps that meet in one part of the store. Most runs take those of one part far more often than the others. */
const PARTS = [
  ['compact', 'defragment', 'work', 'overlap'],
  ['compact', 'defragment', 'collect', 'write', 'overlap', 'crash'],
  ['compact', 'reclaim', 'wait', 'space', 'send', 'work', 'crash'],
  ['watch', 'install', 'commit', 'turn'],
  ['gets', 'list', 'compare', 'conditions', 'watch', 'commit', 'age', 'resize'],
  ['slowRange', 'conditions', 'compact', 'install', 'restart', 'wait', 'work'],
]
const CROWDED_PART = ['range', 'slowRange', 'list', 'commit']

function drawWeights({ chance, pick }: SeededRandom, isCrowded: boolean): [number, string][] {
  const part = isCrowded ? CROWDED_PART : chance(80) ? pick(PARTS) : undefined
  const factorOf = (name: string): number => {
    if (name === 'txn') return 4
    if (part === undefined) return pick([0, 4, 4, 8])
    return part.includes(name) ? pick([8, 16]) : pick([0, 1, 2])
  }
  return Object.entries(STEPS).map(([name, [weight]]) => [weight * factorOf(name), name])
}

/**
 * Returns how often each step was taken, and each of `EVENTS` happened.
 * @throws Error with the seed that has failed
 */
export async function searchStore(seeds: readonly number[], options: SearchOptions): Promise<Record<string, number>> {
  const counts = Object.fromEntries([...Object.keys(STEPS), ...EVENTS].map((name) => [name, 0]))
  for (const seed of seeds) {
    const random = seededRandom(seed)
    const run = new Run(random, options, (what) => counts[what]!++)
    const weights = drawWeights(random, run.draws.isCrowded)
    let step = 0
    try {
      await run.open()
      fill(run)
      for (; step < (run.draws.isCrowded ? STEPS_PER_CROWDED_RUN : STEPS_PER_RUN); step++) {
        const name = random.weighted(weights)
        run.count(name)
        await STEPS[name]![1](run)
        checkCompactionHashes(run)
      }
      if (run.draws.isCrowded) await thinOut(run)
      await end(run)
    } catch (cause) {
      throw new Error(`SEED=${seed}, step ${step}: ${String(cause)}`, { cause })
    } finally {
      for (const disk of run.disks) await disk.remove?.()
    }
  }
  return counts
}

/** Some turns with commits, as in a member without requests. */
async function work(run: Run): Promise<void> {
  for (let turns = run.random.below(20); turns > 0; turns--) {
    run.commitIfIdle()
    await run.turn()
  }
}

/** Begins a long job, and another one when the first has had time to change some rows. */
async function overlap(run: Run): Promise<void> {
  const { below, pick } = run.random
  const jobs = ['compact', 'compact', 'compact', 'defragment', 'defragment', 'defragment', 'reclaim', 'hash']
  for (let count = 2; count > 0; count--) {
    await STEPS[pick(jobs)]![1](run)
    const { deadBytes } = run.log
    for (let turns = below(60); turns > 0 && (run.store.isCompacting || run.log.deadBytes === deadBytes); turns--) {
      run.commitIfIdle()
      await run.turn()
    }
  }
}

/** Such work may fail for lack of room, or when its store goes. */
function beginUpkeep(run: Run, done: Promise<void>): void {
  const { store, backend } = run
  run.await(
    done.catch((error: unknown) => {
      if (!(error instanceof NoRoom) && !store.isClosed && backend === run.backend) throw error
    }),
  )
}

async function reopen(run: Run): Promise<void> {
  await run.open()
  if (run.random.chance(50)) range(run, allKeys())
  if (run.random.chance(50)) await run.sendSnapshot()
}

/** Begins some reads first. A disk that receives a snapshot may serve none of the hub's until it is installed. */
async function install(run: Run): Promise<void> {
  const { below, chance, pick } = run.random
  for (let count = below(6); count > 0; count--) {
    await STEPS[pick(['watch', 'watch', 'watch', 'range', 'slowRange', 'list'])]![1](run)
    await run.turn()
  }
  if (chance(70)) run.watchers.stall()
  return run.installSnapshot(async () => {
    for (let count = run.random.below(4); count > 0; count--) await txn(run)
    if (run.random.chance(30)) compact(run)
  })
}

/** Waits for all background work, then checks the rows left on disk. */
async function settle(run: Run): Promise<void> {
  await run.settle()
  const { model, store } = run
  const rows = model.rows()
  const [stored, expected] = [run.rows.revisions, rows.map(({ main, sub }) => revisionId(main, sub))]
  check(
    stored.size === expected.length && expected.every((id) => stored.has(id)),
    'the disk has exactly the revisions that compaction keeps',
  )
  // The index forgets a key whose last row is a tombstone of the compact revision.
  const lastRows = [...new Map(rows.map((row) => [row.key, row])).values()]
  const keys = lastRows.filter((row) => row.value !== undefined || row.main > store.compactRevision).length
  check(store.indexedKeys === keys, `${store.indexedKeys} keys indexed, not ${keys}`)
  const live = model.live(model.revision).length
  check(store.liveKeys === live, `${store.liveKeys} live keys, not ${live}`)
  const rowBytes = run.rows.keyRowSizes.reduce((sum, size) => sum + size, 0)
  check(run.log.rowBytes === rowBytes, `${run.log.rowBytes} bytes of rows are counted, not ${rowBytes}`)
  check(store.storedBytes - 16_384 === Math.ceil(rowBytes / 4096) * 4096, 'the size is in whole pages')
  const copy = new MemoryBackend()
  await copy.write(run.rows.all)
  const restarted = await openStore(copy)
  check(restarted.inUseBytes === store.inUseBytes, 'a start counts the same live bytes')
  check(restarted.historyBytes === store.historyBytes, 'a start counts the same history')
  sameRange(run, rangeOf(restarted, allKeys()), model.range(allKeys()), 'after a start')
}

/** Exports the rows in etcd's form, and imports them again. */
async function checkExport({ model, rows }: Run): Promise<void> {
  const expected = model.etcdRows()
  const [source, imported] = [new MemoryBackend(), new MemoryBackend()]
  await source.write(rows.all)
  const [packer, sink] = [new RevisionRowPacker(), new RowList()]
  for await (const slice of scanRevisions(source)) for (const row of slice) packer.add(sink, row)
  packer.finish(sink)
  await imported.write(sink.rows)
  const found: RevisionRow[] = []
  for await (const slice of scanRevisions(imported)) found.push(...slice)
  const isSame = ({ key, value }: RevisionRow, i: number): boolean =>
    equalBytes(key, found[i]!.key) && equalBytes(value, found[i]!.value)
  check(found.length === expected.length && expected.every(isSame), 'an export and an import keep the rows of etcd')
  const sizes: number[][] = []
  await measureRevisions(source, (...pair) => sizes.push(pair))
  check(sizes.join() === expected.map(({ key, value }) => [key.length, value.length]).join(), 'sizes of an export')
}

/** Checks that a defragmentation leaves no dead revision, and frees the bytes that were not in use. */
async function end(run: Run): Promise<void> {
  const { store } = run
  run.freeBytes = Infinity
  await settle(run)
  await checkExport(run)
  const { inUseBytes } = store
  run.await(store.defragment())
  await settle(run)
  const { storedBytes } = store
  check(storedBytes === store.inUseBytes, 'all stored bytes are in use')
  check(Math.abs(storedBytes - inUseBytes) <= 4096, `${inUseBytes} bytes were in use, ${storedBytes} are left`)
  check(!run.rows.of('key').some((row) => isDeadRowKey(row.key)), 'no chunk has a dead revision')
  await run.finish(run.backend.reclaim())
  await run.sendSnapshot()
  await run.settle()
  await run.finish(run.backend.reclaim())
  await run.close()
  await run.disk.checkReclaimed?.(run.rows.keyRowSizes)
}
