// Corrupt logs: a truncation loses only the torn tail, a flipped bit has no effect or is refused with file and offset.
//
// Runs: computing
import t from 'tap'
import { index, term, type ClusterId, type MemberId } from '#src/base/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { silentLogger, type LogEntry } from '#src/env/index.ts'
import { createWal, openWal, readWal, WalCorrupt, type WalOptions } from '#src/storage/index.ts'
import { paddingOf, readLengthWord, RecordType, RecordView } from '#src/storage/wal/frame.ts'
import { SimFileSystem } from '../support/sim-file-system.ts'

t.setTimeout(0)

const DIR = '/member/wal'
const SNAP = '/member/snap'
const IDENTITY = { memberId: 0x8e9e05c52164694dn as MemberId, clusterId: 0xcdf818194e3a8c32n as ClusterId }
const options = (segmentBytes: number): WalOptions => ({
  clock: { monotonicMs: () => 0 },
  logger: silentLogger,
  segmentBytes,
})

/** Writes a log of entries with random data, like a cluster of one member. */
const makeLog = async (seed: number, entryCount: number, segmentBytes: number): Promise<SimFileSystem> => {
  const random = seededRandom(seed)
  const fs = new SimFileSystem({ random })
  const wal = await createWal(fs, DIR, SNAP, IDENTITY, options(segmentBytes))
  for (let at = 1; at <= entryCount; at++) {
    const data = Uint8Array.from({ length: random.below(400) }, () => random.below(256))
    const entry: LogEntry = { type: at === 1 ? 1 : 0, term: term(2), index: index(at), data }
    await wal.append({ term: term(2), vote: IDENTITY.memberId, commit: index(at - 1) }, [entry])
  }
  await wal.close()
  return fs
}

const segments = async (fs: SimFileSystem): Promise<string[]> =>
  (await fs.list(DIR)).filter((name) => name.endsWith('.wal')).map((name) => `${DIR}/${name}`)

interface Frame {
  readonly offset: number
  readonly end: number
  readonly type: number
}

const framesOf = (bytes: Uint8Array): Frame[] => {
  const frames: Frame[] = []
  const record = new RecordView()
  for (let offset = 0; offset + 8 <= bytes.length;) {
    const size = readLengthWord(bytes, offset)
    if (size <= 0) break
    record.read(bytes, offset + 8, offset + 8 + size)
    const end = offset + 8 + size + paddingOf(size)
    frames.push({ offset, end, type: record.type })
    offset = end
  }
  return frames
}

const summary = (log: Awaited<ReturnType<typeof readWal>>): string =>
  JSON.stringify({
    entries: log.entries.map(({ type, term, index, data }) => [
      type,
      term,
      index,
      Buffer.from(data).toString('base64'),
    ]),
    state: [log.hardState.term, String(log.hardState.vote), log.hardState.commit],
    ids: [String(log.memberId), String(log.clusterId)],
  })

const read = (fs: SimFileSystem) => readWal(fs, DIR, SNAP, { logger: silentLogger })

t.test('a log truncated at any byte of its last 4 KiB keeps every complete record', async (t) => {
  const fs = await makeLog(1, 60, 64_000)
  const path = (await segments(fs))[0]!
  const whole = fs.content(path).slice()
  const frames = framesOf(whole)
  const end = frames.at(-1)!.end
  const problems: string[] = []
  for (let cut = end - 4096; cut <= end; cut++) {
    fs.replace(path, whole.subarray(0, cut))
    const expected = frames.filter((frame) => frame.type === 2 && frame.end <= cut).length
    try {
      const { entries } = await read(fs)
      if (entries.length !== expected) problems.push(`cut at ${cut}: ${entries.length} entries, not ${expected}`)
    } catch (error) {
      problems.push(`cut at ${cut}: ${String(error)}`)
    }
  }
  t.same(problems, [])
})

t.test('a repaired log keeps a copy, continues, and needs no second repair', async (t) => {
  const random = seededRandom(2)
  for (let round = 0; round < 60; round++) {
    const fs = await makeLog(round, 30, 64_000)
    const path = (await segments(fs))[0]!
    const whole = fs.content(path).slice()
    const frames = framesOf(whole)
    const cut = frames.at(-1)!.end - 1 - random.below(1500)
    const torn = !frames.some((frame) => frame.end === cut)
    fs.replace(path, whole.subarray(0, cut))
    const { wal, recovered } = await openWal(fs, DIR, SNAP, options(64_000))
    const next = recovered.entries.length + 1
    t.equal(await fs.exists(`${path}.broken`), torn, `round ${round}`)
    if (torn) t.same(await fs.readFile(`${path}.broken`), whole.subarray(0, cut))
    await wal.append(undefined, [{ type: 0, term: term(2), index: index(next), data: Buffer.from('after') }])
    await wal.close()
    fs.crash({ random })
    await fs.remove(`${path}.broken`)
    const again = await openWal(fs, DIR, SNAP, options(64_000))
    t.equal(again.recovered.entries.length, next)
    t.equal(await fs.exists(`${path}.broken`), false)
    await again.wal.close()
  }
})

/** Writes 12 entries with 2 KiB of zeros each. Returns the content of the segment. */
const writeZeros = async (fs: SimFileSystem, perWrite: number, isMarked: boolean): Promise<[string, Uint8Array]> => {
  const wal = await createWal(fs, DIR, SNAP, IDENTITY, options(64_000))
  for (let first = 1; first <= 12; first += perWrite) {
    const writes = Array.from({ length: perWrite }, (_, i) => {
      const data = Buffer.concat([Buffer.from('MARKER'), Buffer.alloc(2048), Buffer.from('end')])
      const state = { term: term(2), vote: IDENTITY.memberId, commit: index(first - 1) }
      return wal.append(state, [{ type: 0, term: term(2), index: index(first + i), data }])
    })
    await Promise.all(writes)
  }
  const path = (await segments(fs))[0]!
  const whole = fs.content(path).slice()
  await wal.close()
  if (isMarked) return [path, whole]
  const unmarked = framesOf(whole).filter(({ type, offset }) => type !== RecordType.crc || offset === 0)
  return [
    path,
    Uint8Array.from(
      Buffer.concat(
        unmarked.map(({ offset, end }) => whole.subarray(offset, end)),
        whole.length,
      ),
    ),
  ]
}

for (const isMarked of [true, false]) {
  const writer = isMarked ? 'with sync marks' : 'of etcd or an earlier release'

  t.test(`unwritten sectors of the last write are a torn tail, in a log ${writer}`, async (t) => {
    const fs = new SimFileSystem({ random: seededRandom(1) })
    const [path, whole] = await writeZeros(fs, 6, isMarked)
    const entries = framesOf(whole).filter(({ type }) => type === RecordType.entry)
    for (const [i, { end }] of entries.entries()) {
      if (i < 6) continue
      const sector = Buffer.from(whole).lastIndexOf('end', end - 3) & ~511
      fs.replace(path, whole.slice().fill(0, sector, sector + 512))
      const { wal, recovered } = await openWal(fs, DIR, SNAP, options(64_000))
      await wal.close()
      t.ok(recovered.entries.length === i && (await fs.exists(`${path}.broken`)), `entry ${i + 1}`)
      await fs.remove(`${path}.broken`)
    }
  })

  t.test(`records of later writes behind a bad one are corruption, in a log ${writer}`, async (t) => {
    const fs = new SimFileSystem({ random: seededRandom(1) })
    const [path, whole] = await writeZeros(fs, 1, isMarked)
    // Without marks, the proof is an entry, the commit of that entry, and one more.
    const entries = framesOf(whole)
      .filter(({ type }) => type === RecordType.entry)
      .slice(1, isMarked ? -1 : -4)
    for (const { offset } of entries) {
      const flipped = whole.slice()
      flipped[Buffer.from(whole).indexOf('MARKER', offset)]! ^= 1
      const zeroed = whole.slice().fill(0, offset & ~511, (offset & ~511) + 512)
      for (const bytes of [flipped, zeroed, whole.slice().fill(0, offset, offset + 1024)]) {
        fs.replace(path, bytes)
        await t.rejects(openWal(fs, DIR, SNAP, options(64_000)), WalCorrupt)
        t.ok(Buffer.from(bytes).equals(fs.content(path)), 'and nothing is changed')
      }
    }
  })
}

t.test('a corrupt record that ends in zeros just after a sector boundary is not a torn tail', async (t) => {
  const fs = new SimFileSystem({ random: seededRandom(1) })
  const wal = await createWal(fs, DIR, SNAP, IDENTITY, options(64_000))
  for (let at = 1; at <= 60; at++) {
    const data = Buffer.concat([Buffer.alloc(100, 1), Buffer.alloc(200)])
    await wal.append(undefined, [{ type: 0, term: term(2), index: index(at), data }])
  }
  await wal.close()
  const path = (await segments(fs))[0]!
  const whole = fs.content(path).slice()
  const frames = framesOf(whole).slice(0, -1)
  const crossing = frames.filter(({ offset, end }) => end - offset > 300 && end % 512 > 0 && end % 512 <= 200)
  t.ok(crossing.length > 10)
  for (const { end } of crossing) {
    const corrupt = whole.slice()
    corrupt[end - 250]! ^= 2
    fs.replace(path, corrupt)
    await t.rejects(read(fs), WalCorrupt)
  }
})

t.test('a flipped bit has no effect or is refused with file and offset', async (t) => {
  const bits = Number(process.env.QUORATE_FLIPS ?? 1000)
  const seed = runSeed()
  const random = seededRandom(seed)
  const counts = { same: 0, refused: 0 }
  const problems: string[] = []
  for (const segmentBytes of [64_000, 4096]) {
    const fs = await makeLog(seed, 60, segmentBytes)
    const paths = await segments(fs)
    const expected = summary(await read(fs))
    for (let i = 0; i < bits / 2; i++) {
      const path = paths[random.below(paths.length)]!
      const whole = fs.content(path).slice()
      const damaged = whole.slice()
      const end = framesOf(whole).at(-1)!.end
      const position = random.below(end)
      const bit = random.below(8)
      damaged[position]! ^= 1 << bit
      fs.replace(path, damaged)
      try {
        if (summary(await read(fs)) === expected) counts.same++
        else problems.push(`bit ${bit} of byte ${position} of ${path}: read wrongly`)
      } catch (error) {
        if (error instanceof WalCorrupt && new RegExp(`^${DIR}/\\S+\\.wal: .+ at offset \\d+$`).test(error.message)) {
          counts.refused++
        } else problems.push(`bit ${bit} of byte ${position} of ${path}: ${String(error)}`)
      }
      fs.replace(path, whole)
    }
  }
  t.same(problems.slice(0, 10), [], `seed ${seed}: ${problems.length} problems`)
  t.ok(counts.refused > counts.same, `${counts.refused} refused, ${counts.same} without effect`)
})

t.test('random bytes in a segment are refused, without any other error', async (t) => {
  const random = seededRandom(11)
  const fs = await makeLog(4, 10, 64_000)
  const path = (await segments(fs))[0]!
  const whole = fs.content(path).slice(0, 4096)
  for (let i = 0; i < 3000; i++) {
    const bytes = whole.slice(0, random.below(whole.length))
    // Half of the segments are entirely random, the others valid with a random piece, often of meaningful bytes.
    const from = i % 2 === 0 ? 0 : random.below(bytes.length + 1)
    const to = i % 2 === 0 ? bytes.length : Math.min(bytes.length, from + random.below(64))
    const meaningful = [0, 1, 2, 4, 8, 0x10, 0x1a, 0x80, 0xff]
    for (let pos = from; pos < to; pos++) {
      bytes[pos] = random.below(2) === 0 ? random.below(256) : meaningful[random.below(meaningful.length)]!
    }
    fs.replace(path, bytes)
    try {
      await read(fs)
    } catch (error) {
      if (!(error instanceof WalCorrupt)) t.fail(`round ${i}: ${String(error)}`)
    }
  }
  fs.replace(path, whole)
  t.equal((await read(fs)).entries.length, 10)
})

t.test('refuses a corrupt segment before the last one, even if it looks torn', async (t) => {
  const fs = await makeLog(5, 60, 4096)
  const [first] = await segments(fs)
  const whole = fs.content(first!).slice()
  const { offset } = framesOf(whole).at(-1)!
  for (const cut of [offset + 3, offset + 10, whole.length - 1]) {
    fs.replace(first!, whole.subarray(0, cut))
    await t.rejects(read(fs), new RegExp(`${first}: .* at offset ${offset}$`))
  }
})

t.test('a start reads the segments before its snapshot only when it needs them', async (t) => {
  const fs = await makeLog(1, 100, 2000)
  await fs.makeDirectory(SNAP)
  const opened = async (startMax?: number): Promise<string> => {
    const { wal, recovered } = await openWal(fs, DIR, SNAP, options(2000), index(startMax ?? 100))
    await wal.close()
    return summary(recovered)
  }
  const all = await opened()
  const { wal } = await openWal(fs, DIR, SNAP, options(2000))
  const confState = {
    voters: [IDENTITY.memberId],
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  }
  await wal.saveSnapshot({ index: index(70), term: term(2), confState, data: Buffer.from('{}') })
  await wal.close()
  const behindSnapshot = summary(await read(fs))
  const first = (await segments(fs))[0]!
  const whole = fs.content(first)
  fs.replace(first, whole.slice().fill(1, 500, 510))
  t.equal(await opened(), behindSnapshot)
  await t.rejects(opened(69), WalCorrupt, 'a store behind the snapshot needs them')
  fs.replace(first, whole)
  fs.replace(`${SNAP}/${(await fs.list(SNAP))[0]}`, Buffer.from('broken'))
  t.equal(await opened(), all, 'a log whose snapshot is corrupt does too')
})

t.test('the log of a restored member never substitutes for a lost store', async (t) => {
  const fs = new SimFileSystem({ random: seededRandom(1) })
  const wal = await createWal(fs, DIR, SNAP, IDENTITY, options(2000))
  const confState = {
    voters: [IDENTITY.memberId],
    learners: [],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  }
  const first = { term: term(1), index: index(1) }
  await wal.append({ term: term(1), vote: IDENTITY.memberId, commit: index(1) }, [
    { ...first, type: 1, data: Buffer.from('member') },
  ])
  await fs.makeDirectory(SNAP)
  await wal.saveSnapshot({ ...first, confState, data: Buffer.from('{}') })
  await wal.close()
  const recovered = await readWal(fs, DIR, SNAP, options(2000), index(0)).catch((error: unknown) => error)
  matches(t, recovered, { snapshot: first, entries: [] }, 'the restored keys are in no entry')
})
