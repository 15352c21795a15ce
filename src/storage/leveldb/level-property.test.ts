// Compares real LevelDB with a map, across views, unfinished scans, deletions, compactions and restarts.
//
// Keys are long, so that a few rows fill several tables, and a table often ends with a deletion.
import { rmSync } from 'node:fs'
import t from 'tap'
import { forSeeds, type SeededRandom, seedsToRun } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { EMPTY_BYTES } from '../../base/index.ts'
import type { BackendSlice } from '../../env/index.ts'
import { LevelBackend } from './level-backend.ts'

const KEYS = 12
const KEY_BYTES = 512 * 1024
const ROUNDS = 4

/** Maps the first byte of each key to its value. */
type Model = Map<number, string>

/** Compares the rows of a scan or a view with those at its beginning, and ends it. */
type Reader = () => Promise<void>

function mustEqual(what: string, found: readonly string[], model: Model): void {
  const wanted = [...model].sort(([a], [b]) => a - b).map((row) => row.join('='))
  if (found.join() !== wanted.join()) throw new Error(`${what} has ${found.join()} instead of ${wanted.join()}`)
}

async function rowsOf(slices: AsyncIterable<BackendSlice>): Promise<string[]> {
  const rows: string[] = []
  for await (const slice of slices)
    rows.push(...slice.map(({ key, value }) => `${key[0]}=${Buffer.from(value).toString()}`))
  return rows
}

async function play(random: SeededRandom, path: string): Promise<void> {
  const noise = random.bytes(KEY_BYTES)
  const keys = Array.from({ length: KEYS }, (_, i) => Buffer.concat([Buffer.of(i), noise]))
  const all = ['lease', EMPTY_BYTES, undefined] as const
  const model: Model = new Map()
  const readers: Reader[] = []
  const open = (): Promise<LevelBackend> =>
    LevelBackend.open(path, {
      syncWrites: false,
      onRepair: ({ reason }) => {
        throw new Error(`needs a repair: ${reason}`)
      },
    })
  let backend = await open()
  let version = 0

  const write = (count: number, first = random.below(KEYS - count + 1)): Promise<void> => {
    const rows = keys.slice(first, first + count).map((key) => {
      const value = model.has(key[0]!) && random.chance(70) ? undefined : String(++version)
      if (value === undefined) model.delete(key[0]!)
      else model.set(key[0]!, value)
      return { bucket: 'lease' as const, key, value: value === undefined ? undefined : Buffer.from(value) }
    })
    return backend.write(rows)
  }
  const beginScan = (): void => {
    const [slices, then] = [backend.scan(...all), new Map(model)]
    readers.push(async () => mustEqual('a scan', await rowsOf(slices), then))
  }
  const beginView = (): void => {
    const [view, then] = [backend.view(), new Map(model)]
    const finish = async (): Promise<void> => {
      const scans = await Promise.all([rowsOf(view.scan(...all)), rowsOf(view.scan(...all))])
      for (const rows of scans) mustEqual('a view', rows, then)
      await view.close()
    }
    readers.push(finish)
  }
  /** A reader begins between two writes that are both in flight. */
  const beginReader = async (): Promise<void> => {
    const before = write(1)
    random.pick([beginScan, beginView])()
    await Promise.all([before, write(KEYS - random.below(4))])
  }
  const finishReaders = async (): Promise<void> => {
    for (const reader of readers.splice(0)) await reader()
  }
  const compare = async (): Promise<void> => {
    mustEqual('the store', await rowsOf(backend.scan(...all)), model)
    const got = keys.flatMap((key) => {
      const value = backend.get('lease', key)
      return value === undefined ? [] : `${key[0]}=${Buffer.from(value).toString()}`
    })
    mustEqual('get', got, model)
  }
  const restart = async (): Promise<void> => {
    await finishReaders()
    await backend.close()
    backend = await open()
    await compare()
  }
  const compact = async (): Promise<void> => {
    await backend.reclaim()
    await compare()
  }

  try {
    await write(KEYS)
    // A row returns if one compaction runs under a reader, and the next one takes only some of its tables. Steps in any
    // order would seldom get there.
    for (let round = 0; round < ROUNDS; round++) {
      if (random.chance(50)) await backend.sync()
      await beginReader()
      await compact()
      if (random.chance(80)) await finishReaders()
      if (random.chance(25)) await restart()
      await write(4 + random.below(2), random.below(4))
      await compact()
    }
    await restart()
  } finally {
    await backend.close()
    rmSync(path, { recursive: true })
  }
}

t.test('LevelDB has the rows of a model, whatever reads it while it compacts', async (t) => {
  await t.resolves(forSeeds(seedsToRun(3), (random) => play(random, temporaryDirectory(t))))
})
