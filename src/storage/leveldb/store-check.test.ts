// Flips one bit anywhere in a store: the store must open in a state that it had after one of its batches, or refuse to
// open.
import {
  appendFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { runSeed, seededRandom, type SeededRandom } from '#support/base.ts'
import { type BackendRow, type Bucket, BUCKETS, StoreFileCorrupt } from '../../env/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { BackendNotOpened, LevelBackend } from './level-backend.ts'
import { readRecordLog } from './record-log.ts'

const SEED = runSeed()
const FLIPS = Number(process.env['FLIPS'] ?? 250)

t.setTimeout(0)

/** Each start syncs several files, which takes no time in memory, where there is such a directory. */
const TEMPORARY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()

const revisionKeyAt = (main: number): Uint8Array => {
  const key = Buffer.alloc(17)
  key.writeBigUInt64BE(BigInt(main))
  key[8] = 0x5f
  return key
}

/** Changes rows of all buckets; some values are long enough for records of several fragments. */
const batchOf = (n: number, random: SeededRandom): BackendRow[] => {
  const rows: BackendRow[] = Array.from({ length: 1 + random.below(5) }, (_, i) => ({
    bucket: 'key',
    key: revisionKeyAt(n * 10 + i),
    value: Buffer.concat([
      Buffer.alloc(random.below(2000), 'text'),
      random.bytes(random.below(n % 7 === 0 ? 20_000 : 500)),
    ]),
  }))
  const other = BUCKETS[random.below(BUCKETS.length)]!
  if (other !== 'key') rows.push({ bucket: other, key: Buffer.from(`k${random.below(20)}`), value: random.bytes(20) })
  rows.push({
    bucket: 'lease',
    key: Buffer.from(`k${random.below(20)}`),
    value: random.below(3) === 0 ? undefined : random.bytes(20),
  })
  if (random.below(4) === 0)
    rows.push({ bucket: 'key', key: revisionKeyAt(10 * random.below(n + 1)), value: undefined })
  rows.push({ bucket: 'meta', key: Buffer.from('consistent_index'), value: Buffer.from(String(n)) })
  return rows
}

const dumpOf = async (backend: LevelBackend): Promise<string> => {
  const texts: string[] = []
  for (const bucket of BUCKETS)
    for await (const slice of backend.scan(bucket, new Uint8Array(0), undefined))
      for (const { key, value } of slice) {
        const row = `${bucket} ${Buffer.from(key).toString('hex')} ${Buffer.from(value).toString('base64')}`
        if (!Buffer.from(backend.get(bucket, key) ?? []).equals(value)) return `a single read does not find ${row}`
        texts.push(row)
      }
  return texts.join('\n')
}

/** State of the rows after each batch, in the form of `dumpOf`. */
class Model {
  readonly states = ['']
  readonly #rows = new Map<Bucket, Map<string, string>>(BUCKETS.map((bucket) => [bucket, new Map()]))

  add(batch: readonly BackendRow[]): void {
    for (const { bucket, key, value } of batch) {
      const id = Buffer.from(key).toString('hex')
      if (value === undefined) this.#rows.get(bucket)!.delete(id)
      else this.#rows.get(bucket)!.set(id, Buffer.from(value).toString('base64'))
    }
    const lines = BUCKETS.flatMap((bucket) =>
      [...this.#rows.get(bucket)!]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([id, value]) => `${bucket} ${id} ${value}`),
    )
    this.states.push(lines.join('\n'))
  }
}

/** Creates a store with tables of several ages and further batches in its log. */
const makeStore = async (path: string): Promise<Model> => {
  const random = seededRandom(SEED)
  const model = new Model()
  let backend = await LevelBackend.open(path, { syncWrites: false })
  for (let n = 1; n <= 120; n++) {
    const batch = batchOf(n, random)
    await backend.write(batch)
    model.add(batch)
    // A restart writes the log into a table; a reclaim merges tables.
    if (n === 20 || n === 60) await backend.reclaim()
    if (n !== 20 && n !== 40 && n !== 80) continue
    await backend.close()
    backend = await LevelBackend.open(path, { syncWrites: false })
  }
  await backend.close()
  return model
}

/** Returns the batch whose state the store has; -1 for a state that never existed; a text when it does not open. */
const openedAt = async (path: string, states: readonly string[], mayLoseLog = false): Promise<number | string> => {
  let backend: LevelBackend
  try {
    backend = await LevelBackend.open(path, { mayLoseLog })
  } catch (error) {
    if (error instanceof StoreFileCorrupt || error instanceof BackendNotOpened) return error.message
    throw error
  }
  const text = await dumpOf(backend)
  await backend.close()
  return states.lastIndexOf(text)
}

const flipIn = (path: string, at: number, bit = 0): void => {
  const bytes = readFileSync(path)
  bytes[at]! ^= 1 << bit
  writeFileSync(path, bytes)
}

t.test(`survives ${FLIPS} flipped bits in all files of a store (seed ${SEED})`, async (t) => {
  const whole = join(temporaryDirectory(t, TEMPORARY), 'store')
  const { states } = await makeStore(whole)
  const last = states.length - 1
  const path = join(temporaryDirectory(t, TEMPORARY), 'store')
  const restore = (): void => {
    rmSync(path, { recursive: true, force: true })
    cpSync(whole, path, { recursive: true })
  }
  restore()
  t.equal(await openedAt(path, states), last, 'without damage the last batch is there')

  const names = readdirSync(whole).filter((name) => readFileSync(join(whole, name)).length > 0)
  const kinds = new Map<string, { exact: number; earlier: number; refused: number }>()
  const random = seededRandom(SEED + 1)
  for (let flip = 0; flip < FLIPS; flip++) {
    restore()
    const name = names[flip % names.length]!
    const { size } = statSync(join(path, name))
    // Most kinds of content are close together at the end of a file.
    const at = random.below(2) === 0 ? random.below(size) : Math.max(0, size - 1 - random.below(400))
    const bit = random.below(8)
    flipIn(join(path, name), at, bit)
    const found = await openedAt(path, states)
    const what = `${name}, offset ${at}, bit ${bit}: ${found}`
    const kind = name.replaceAll(/\d+/g, '*')
    const counts = kinds.get(kind) ?? { exact: 0, earlier: 0, refused: 0 }
    kinds.set(kind, counts)
    if (found === last) counts.exact++
    else if (typeof found === 'string') {
      counts.refused++
      if (!found.includes(path)) t.fail(`the refusal does not name the file: ${what}`)
    } else {
      counts.earlier++
      if (found < 0 || kind !== '*.log') t.fail(what)
      if ((await openedAt(path, states)) !== found) t.fail(`another state after the second start: ${what}`)
    }
  }
  t.comment(JSON.stringify(Object.fromEntries(kinds)))
  t.equal(kinds.get('*.log')?.refused, 0, 'a damaged log costs the end of the state, never all of it')
  t.ok(kinds.get('*.log')!.earlier > 20 && kinds.get('*.ldb')!.refused > 20, 'damage was found')
  const current = kinds.get('CURRENT')!
  t.same(current, { ...current, earlier: 0, refused: 0 }, 'CURRENT is written again')
})

t.test('batches in several logs are valid up to the first corrupt or missing one', async (t) => {
  const whole = join(temporaryDirectory(t, TEMPORARY), 'store')
  const model = new Model()
  const backend = await LevelBackend.open(whole)
  for (let n = 1; n <= 30; n++) {
    const batch: BackendRow[] = [{ bucket: 'lease', key: Buffer.from(`k${n % 7}`), value: Buffer.from(`v${n}`) }]
    await backend.write(batch)
    model.add(batch)
  }
  await backend.close()
  const name = readdirSync(whole).find((name) => name.endsWith('.log'))!
  const log = readFileSync(join(whole, name))
  const { records } = readRecordLog(log)
  t.ok(records.length === 30 && log.length < 32 * 1024, 'records of one block may be moved to another file')
  // LevelDB leaves such logs when it is killed before a full log has become a table.
  const endOf = (batch: number): number => records[batch - 1]?.endOffset ?? 0
  const parts = [log.subarray(0, endOf(10)), log.subarray(endOf(10), endOf(20)), log.subarray(endOf(20))]
  const pathOf = (directory: string, i: number): string =>
    join(directory, `${String(Number.parseInt(name, 10) + i).padStart(6, '0')}.log`)

  const cases: [string, number, (directory: string) => void][] = [
    ['no damage', 30, () => undefined],
    ['a flipped bit in the first', 4, (directory) => flipIn(pathOf(directory, 0), endOf(4) + 9)],
    ['a flipped bit in the second', 12, (directory) => flipIn(pathOf(directory, 1), endOf(12) - endOf(10) + 9)],
    ['the first cut short', 9, (directory) => truncateSync(pathOf(directory, 0), endOf(10) - 1)],
    ['the first cut between two batches', 9, (directory) => truncateSync(pathOf(directory, 0), endOf(9))],
    ['the first missing', 0, (directory) => rmSync(pathOf(directory, 0))],
    ['the first emptied', 0, (directory) => truncateSync(pathOf(directory, 0))],
    ['the second emptied', 10, (directory) => truncateSync(pathOf(directory, 1))],
    ['the second missing', 10, (directory) => rmSync(pathOf(directory, 1))],
    ['the last cut short', 29, (directory) => truncateSync(pathOf(directory, 2), endOf(30) - endOf(20) - 1)],
    ['zeros behind the last', 30, (directory) => appendFileSync(pathOf(directory, 2), Buffer.alloc(5000))],
  ]
  for (const [what, expected, damage] of cases) {
    const directory = join(temporaryDirectory(t, TEMPORARY), 'store')
    cpSync(whole, directory, { recursive: true })
    for (const [i, part] of parts.entries()) writeFileSync(pathOf(directory, i), part)
    damage(directory)
    for (const start of ['first', 'second'])
      t.equal(await openedAt(directory, model.states, start === 'first'), expected, `${what}, ${start} start`)
  }
})

t.test('does not take a store with missing files for a new one', async (t) => {
  const whole = join(temporaryDirectory(t, TEMPORARY), 'store')
  const { states } = await makeStore(whole)
  const names = readdirSync(whole).filter((name) => /^(CURRENT|MANIFEST-.*|.*\.(ldb|log))$/.test(name))
  for (const name of names) {
    const directory = join(temporaryDirectory(t, TEMPORARY), 'store')
    cpSync(whole, directory, { recursive: true })
    rmSync(join(directory, name))
    const found = await openedAt(directory, states)
    if (name === 'CURRENT') t.equal(found, states.length - 1, 'CURRENT is written again')
    else t.match(found, /: (missing|names no file of the store)$/, name)
  }
})
