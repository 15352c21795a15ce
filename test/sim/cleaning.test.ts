// An hour of random overwrites, in simulated time on a simulated disk: cleaning keeps the value files bounded, and takes
// large moves only where it must. All sizes are a 1024th of the real ones, so a KiB here stands for a MiB.
//
// Runs: computing
import { setImmediate as promises } from 'node:timers/promises'
import t from 'tap'
import { type BackendRow, silentLogger } from '#src/env/index.ts'
import { THRESHOLDS } from '#src/storage/thresholds.ts'
import { DiskStore } from '#src/storage/values/disk-store.ts'
import { ValueLog } from '#src/storage/values/value-log.ts'
import { seededRandom } from '#support/base.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { SimFileSystem } from '../support/sim-file-system.ts'

t.setTimeout(0)

const MIB = 1024
const HOUR_MS = 3_600_000
const FILE_BYTES = 64 * MIB
const ROW_BYTES = MIB / 2
const ROWS = 512
const LIVE_BYTES = ROWS * ROW_BYTES
/** Half of each file may be dead. Three more files are being filled, wait for their cleaning, or make up its lag. */
const FILES_BYTES_MAX = 2 * LIVE_BYTES + 3 * FILE_BYTES
/** A member makes its writers wait at twice this size of a commit. */
const COMMIT_BYTES_MAX = 32 * MIB

for (const name of ['ioCallBytes', 'gapBytesMax', 'moveBytesMin', 'moveBytesMax', 'syncPartBytesMin'] as const)
  THRESHOLDS[name] /= 1024

interface Setting {
  readonly flushMs: number
  readonly diskMibPerSecond: number
  readonly writtenMibPerSecond: number
  readonly durationMs: number
}

/** Returns the peaks of the files' size and of a move. The disk does one thing at a time, and caches nothing. */
async function run({ flushMs, diskMibPerSecond, writtenMibPerSecond, durationMs }: Setting) {
  const random = seededRandom(1)
  const [fs, clock, catalogue] = [new SimFileSystem({ random }), new HandClock(), new MemoryBackend()]
  const work = (ms: number, bytes = 0): void => clock.tick(ms + (1000 * bytes) / MIB / diskMibPerSecond)
  const open = fs.open.bind(fs)
  fs.open = async (path, how) => {
    const file = await open(path, how)
    let unsyncedBytes = 0
    return {
      ...file,
      read: (position, length) => (work(0, length), file.read(position, length)),
      write: (bytes, position) => ((unsyncedBytes += bytes.length), file.write(bytes, position)),
      syncData: () => (work(flushMs, unsyncedBytes), (unsyncedBytes = 0), file.syncData()),
    }
  }
  const commit = catalogue.write.bind(catalogue)
  catalogue.write = (rows) => (work(flushMs), (catalogue.batches.length = 0), commit(rows))
  await fs.makeDirectory('/store')
  const options = { fs, clock, logger: silentLogger, hintOf: () => Buffer.of(), fileBytes: FILE_BYTES }
  const store = await DiskStore.open(catalogue, '/store', { ...options, needsFullSync: false })
  const peaks = { filesBytes: 0, moveBytes: 0 }
  const { move } = ValueLog.prototype as { move: ValueLog['move'] }
  ValueLog.prototype.move = function (from, rows) {
    peaks.moveBytes = Math.max(peaks.moveBytes, rows.length * ROW_BYTES)
    return move.call(this, from, rows)
  }
  const values = new Map<number, Uint8Array>()
  const keyOf = (row: number): Uint8Array => Uint8Array.of(row >> 8, row)
  const put = (row: number): BackendRow => {
    values.set(row, Buffer.alloc(ROW_BYTES - 12, random.below(256)))
    return { bucket: 'key', key: keyOf(row), value: values.get(row) }
  }
  for (let collectedMs = 0; clock.monotonicMs() < durationMs;) {
    const bytes = ((clock.monotonicMs() - collectedMs) / 1000) * writtenMibPerSecond * MIB
    if (bytes < 2 * MIB) {
      // The disk may rest only while the cleaning has nothing to do either.
      const { operations } = fs
      for (let i = 0; i < 20; i++) await Promise.resolve()
      if (fs.operations === operations) clock.tick(100)
      continue
    }
    collectedMs = clock.monotonicMs()
    const length = Math.min(bytes, COMMIT_BYTES_MAX) / ROW_BYTES
    await store.write(Array.from({ length }, () => put(random.below(ROWS))))
    const names = (await fs.list('/store')).filter((name) => name.endsWith('.val'))
    const sizes = names.map((name) => fs.content(`/store/${name}`).length)
    peaks.filesBytes = Math.max(
      peaks.filesBytes,
      sizes.reduce((sum, size) => sum + size, 0),
    )
  }
  await promises()
  const isIntact = [...values].every(([row, value]) => Buffer.compare(value, store.get('key', keyOf(row))!) === 0)
  await store.close()
  ValueLog.prototype.move = move
  return { ...peaks, isIntact }
}

const SLOW_FLUSHES = { flushMs: 500, diskMibPerSecond: 25, writtenMibPerSecond: 4, durationMs: HOUR_MS }

t.test('small moves keep up for an hour on a disk of 120 IOPS and 25 MB/s', async (t) => {
  const found = await run({ flushMs: 8, diskMibPerSecond: 25, writtenMibPerSecond: 4, durationMs: HOUR_MS })
  t.ok(found.isIntact && found.filesBytes <= FILES_BYTES_MAX, `files of ${found.filesBytes / MIB} MiB`)
  t.ok(found.moveBytes > 0 && found.moveBytes <= 4 * MIB, `moves of ${found.moveBytes / MIB} MiB`)
})

t.test('moves grow to keep up for an hour on a disk whose flushes take half a second', async (t) => {
  const found = await run(SLOW_FLUSHES)
  t.ok(found.isIntact && found.filesBytes <= FILES_BYTES_MAX, `files of ${found.filesBytes / MIB} MiB`)
})

t.test('on that disk, moves that cannot grow fall behind', async (t) => {
  t.intercept(THRESHOLDS, 'moveBytesMax', { value: THRESHOLDS.moveBytesMin })
  const found = await run({ ...SLOW_FLUSHES, durationMs: HOUR_MS / 6 })
  t.ok(found.filesBytes > FILES_BYTES_MAX, `files of ${found.filesBytes / MIB} MiB`)
})
