// Corrupts random bytes in random files of a data directory. The salvaged snapshot and the findings must account for
// every key and every revision. SEEDS sets the number of new histories.
import { cpSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { RequestGenerator } from '#support/core/apply/generator.ts'
import { account, TestMachine, entry, op, request } from '#support/core/apply.ts'
import { type ClusterId, type MemberId, index, term } from '#src/base/index.ts'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { Keyring, sealedFileSystem } from '#src/storage/encryption/index.ts'
import { testKey } from '#support/storage/encryption.ts'
import { silentLogger } from '#src/env/index.ts'
import { quickClock } from '#support/env.ts'
import { nodeFileSystem, systemClock } from '#src/host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { readMainRevision, hintOf, scanRevisions } from '#src/core/mvcc/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { matches } from '#support/match.ts'
import { type SalvageFinding, salvageDataDir } from '#src/backup/snapshot/index.ts'
import { etcdserverpb, keyOfKeyValue, type raftpb, valueOf } from '#src/proto/index.ts'
import { EtcdDatabase, type LeafRow, createWal, memorySource, openDiskStore, openSnapshot } from '#src/storage/index.ts'
import { stampOf } from '../encryption/secrets.ts'

t.setTimeout(0)

type Request = etcdserverpb.InternalRaftRequest
const KEYS = [testKey('a')]
const ONE = 1n as MemberId

interface Plan {
  readonly isEncrypted?: boolean
  /** Number of requests; `next` returns undefined for a commit of the store. */
  readonly count: number
  readonly next: (i: number, revision: number) => Request | undefined
  /** The log begins after this entry. */
  readonly purged: number
  /** The store ends with this entry. */
  readonly stored: number
  readonly committed?: number
}

interface Made {
  readonly dataDir: string
  /** Rows of the bucket `key` as a snapshot of the intact member has them. */
  readonly rows: readonly LeafRow[]
  readonly compacted: number
  readonly leases: number
}

async function make(t: Test, { isEncrypted, count, next, purged, stored, committed = count }: Plan): Promise<Made> {
  const dataDir = temporaryDirectory(t)
  const member = join(dataDir, 'member')
  const plain = nodeFileSystem()
  const fs = isEncrypted === true ? sealedFileSystem(plain, await Keyring.create(plain, member, KEYS)) : plain
  for (const name of ['store', 'snap']) await fs.makeDirectory(join(member, name))
  const parts = { fs, clock: systemClock, logger: silentLogger }
  const disk = await openDiskStore(join(member, 'store'), { ...parts, hintOf, fileBytes: 12_000, syncWrites: false })
  const [real, model] = [
    await TestMachine.open(disk, quickClock()),
    await TestMachine.open(new MemoryBackend(), quickClock()),
  ]
  const entries: raftpb.Entry[] = []
  for (let i = 1; i <= count; i++) {
    const made = next(i, model.store.revision)
    const data = made === undefined ? new Uint8Array(0) : etcdserverpb.InternalRaftRequestCodec.encode(made)
    entries.push(entry(i, data))
    model.applyBytes(data)
    if (i > stored) continue
    const steps = real.machine.apply(entries.at(-1)!)
    for (const wait of steps ?? []) await wait
    if (made === undefined || i === stored) {
      await real.store.compacted()
      await real.commit()
    }
    // Moves chunks to later files, and gives LevelDB a table.
    if (i === stored >> 1) await disk.reclaim()
  }
  await model.commit()
  const identity = { memberId: ONE, clusterId: 1n as ClusterId }
  const wal = await createWal(fs, join(member, 'wal'), join(member, 'snap'), identity, {
    ...parts,
    segmentBytes: 4096 * 64,
  })
  const confState = { voters: [ONE], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
  if (purged > 0) await wal.saveSnapshot({ index: index(purged), term: term(1), confState, data: Buffer.from('{}') })
  await wal.append({ term: term(1), vote: ONE, commit: index(committed) }, entries.slice(purged))
  for (const open of [wal, real.store, model.store, disk]) await open.close()
  const leases = (await rowsOf(model.backend.scan('lease', new Uint8Array(0), undefined))).length
  return {
    dataDir,
    rows: await rowsOf(scanRevisions(model.backend)),
    compacted: model.store.compactRevision,
    leases,
  }
}

async function rowsOf(slices: AsyncIterable<readonly LeafRow[]>): Promise<LeafRow[]> {
  const rows: LeafRow[] = []
  for await (const slice of slices) rows.push(...slice)
  return rows
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

/** Returns the KeyValue of each key that exists after `rows`. */
function stateOf(rows: readonly LeafRow[]): Map<string, Uint8Array> {
  const state = new Map<string, Uint8Array>()
  for (const { key, value } of rows) {
    if (key.length === 18) state.delete(keyOfKeyValue(value))
    else state.set(keyOfKeyValue(value), value)
  }
  return state
}

/** Salvages a copy of the directory after `corrupt` has changed it. */
async function salvage(t: Test, made: Made, corrupt: (member: string) => void) {
  const directory = temporaryDirectory(t)
  const [dataDir, path] = [join(directory, 'data'), join(directory, 'out.db')]
  cpSync(made.dataDir, dataDir, { recursive: true })
  corrupt(join(dataDir, 'member'))
  const stamp = stampOf(dataDir).join()
  const findings: SalvageFinding[] = []
  const walDir = join(dataDir, 'member/wal')
  const onFinding = (finding: SalvageFinding): void => void findings.push(finding)
  const parts = { fs: nodeFileSystem(), clock: systemClock, keys: KEYS, onFinding }
  const result = await salvageDataDir({ ...parts, dataDir, walDir, path })
  if (stampOf(dataDir).join() !== stamp) throw new Error('the data directory has changed')
  const database = await EtcdDatabase.open((await openSnapshot(memorySource(path, readFileSync(path)))).database)
  const rows = await rowsOf(database.file.bucket('key')!.scan())
  const leases = (await rowsOf(database.file.bucket('lease')!.scan())).length
  rmSync(directory, { recursive: true })
  const texts = Object.fromEntries([...stateOf(rows)].map(([key, kv]) => [key, Buffer.from(valueOf(kv)).toString()]))
  return { ...result, findings, rows, leases, texts }
}

/** Returns the differences from the intact member that the salvage has not reported. */
function unreported(made: Made, { rows, findings, doubts, leases }: Awaited<ReturnType<typeof salvage>>): string[] {
  const [expected, found] = [stateOf(made.rows), stateOf(rows)]
  const listed = (kind: string): string[] =>
    findings.flatMap((one) => (one.kind === kind && 'revision' in one ? [`${one.revision} ${one.key}`] : []))
  const [lost, history] = [new Set(listed('lost')), new Set(listed('history'))]
  const problems: string[] = []
  const written = new Map(rows.map(({ key, value }) => [hex(key), hex(value)]))
  for (const { key, value } of made.rows) {
    const [name, main, other] = [
      `${readMainRevision(key, 0)} ${keyOfKeyValue(value)}`,
      readMainRevision(key, 0),
      written.get(hex(key)),
    ]
    if (other === hex(value) || doubts.length > 0) continue
    if (other !== undefined) problems.push(`wrong revision ${name}`)
    else if (main > made.compacted && !lost.has(name) && !history.has(name)) problems.push(`no revision ${name}`)
  }
  const lostKeys = new Set([...lost].map((name) => name.replace(/^\d+ /, '')))
  for (const key of new Set([...expected.keys(), ...found.keys(), ...lostKeys])) {
    const [a, b] = [expected.get(key), found.get(key)]
    if (lostKeys.has(key) && b !== undefined) problems.push(`lost key ${key} exists`)
    if (doubts.length > 0) continue
    if (lostKeys.has(key) ? a === undefined : (a && hex(a)) !== (b && hex(b))) problems.push(`key ${key}`)
  }
  if (doubts.length === 0 && leases !== made.leases) problems.push('leases')
  return problems
}

function randomPlan(random: SeededRandom): Plan {
  const generator = new RequestGenerator(random)
  const key = (): string => `k\x1b\xff${random.below(60)}`
  const put = () => ({ key: key(), value: random.bytes(random.pick([0, 3, 150, 150, 700])).toString('latin1') })
  const next = (_: number, revision: number): Request | undefined => {
    const made = random.weighted<() => Request | undefined>([
      [50, () => request.put(put())],
      [6, () => request.delete({ key: key() })],
      [4, () => request.txn({ success: [op.put(put()), op.put({ key: 'txn', value: `${revision}` })] })],
      [0.7, () => request.compact(revision - random.below(40))],
      [8, () => undefined],
      [12, () => generator.next(revision)],
    ])()
    const isDestructive = made?.alarm !== undefined || (made?.deleteRange?.rangeEnd.length ?? 0) > 0
    return isDestructive ? undefined : made
  }
  const stored = 400 - random.below(40)
  return { isEncrypted: random.chance(35), count: 400, next, stored, purged: random.pick([1, 100, 300]) }
}

/** Returns the names of the changed files. */
function corruptRandomly(member: string, random: SeededRandom): string[] {
  const names = ['store', 'wal'].flatMap((directory) =>
    readdirSync(join(member, directory)).map((name) => `${directory}/${name}`),
  )
  const chosen = new Set<string>()
  for (let left = 1 + random.below(3); left > 0; left--) {
    const name = random.pick(random.chance(80) ? names.filter((name) => /\.(val|idx)$/.test(name)) : names)
    chosen.add(name)
    if (name.endsWith('.val') && random.chance(25)) chosen.add(name.replace('.val', '.idx'))
  }
  for (const path of [...chosen].map((name) => join(member, name))) {
    const bytes = readFileSync(path)
    const at = random.below(Math.max(1, path.endsWith('.wal') ? bytes.findLastIndex(Boolean) : bytes.length))
    const how = random.weighted([
      [6, 'bytes'],
      [2, 'zeros'],
      [1, 'cut'],
      [1, 'remove'],
    ] as const)
    if (how === 'bytes') random.bytes(1 + random.below(4)).copy(bytes, at)
    if (how === 'zeros') bytes.fill(0, at, Math.min(bytes.length, at + 4096))
    // A log that was cut, or ends in zeros, looks like one whose last write was never made.
    if (path.endsWith('.wal')) writeFileSync(path, readFileSync(path).fill('xy', at, at + 2))
    else if (how === 'remove') rmSync(path)
    else writeFileSync(path, how === 'cut' ? bytes.subarray(0, at) : bytes)
  }
  return [...chosen]
}

t.test('the snapshot and the findings account for every key', async (t) => {
  const seen = new Set<string>()
  for (const seed of seedsToRun(8)) {
    const random = seededRandom(seed)
    const plan = randomPlan(random)
    const made = await make(t, plan)
    const intact = await salvage(t, made, () => undefined)
    const problems = [...intact.findings.map(({ kind }) => kind), ...intact.doubts, ...unreported(made, intact)]
    for (let round = 0; round < 12; round++) {
      let names: string[] = []
      const result = await salvage(t, made, (member) => void (names = corruptRandomly(member, random)))
      const hasBoth = names.some((name) => name.endsWith('.val') && names.includes(name.replace('.val', '.idx')))
      const mayDoubt = hasBoth || names.some((name) => !/\.(val|idx)$/.test(name))
      const doubts = mayDoubt ? [] : result.doubts.filter((doubt) => !doubt.includes('compares a lost value'))
      problems.push(...[...unreported(made, result), ...doubts].map((problem) => `${names.join()}: ${problem}`))
      for (const { kind } of result.findings) seen.add(kind).add(`${kind} ${plan.isEncrypted}`)
    }
    t.same(problems, [], `seed ${seed}`)
  }
  for (const kind of ['repaired', 'lost true', 'lost false', 'history', 'unknown', 'missing'])
    t.ok(seen.has(kind), kind)
})

/** Stores the requests up to `stored`, with a chunk for each; the log has those after `purged`. */
const listed = (requests: readonly Request[], purged: number, stored: number, more: Partial<Plan> = {}): Plan => ({
  count: requests.length * 2,
  next: (i) => (i % 2 === 1 ? requests[i >> 1] : undefined),
  purged: purged * 2,
  stored: stored * 2,
  ...more,
})
const large = (text: string): string => text.padEnd(5000, '.')
const put = (key: string, text: string): Request => request.put({ key, value: large(text) })

/** Changes two bytes of a value in the value files. */
const spoil = (text: string) => (member: string) => {
  for (const name of readdirSync(join(member, 'store')).filter((name) => name.endsWith('.val'))) {
    const bytes = readFileSync(join(member, 'store', name))
    const at = bytes.indexOf(large(text))
    if (at >= 0) writeFileSync(join(member, 'store', name), bytes.fill('!', at + 100, at + 102))
  }
}
const remove = (pattern: RegExp) => (member: string) => {
  for (const name of readdirSync(join(member, 'store'))) if (pattern.test(name)) rmSync(join(member, 'store', name))
}
const named = (findings: readonly SalvageFinding[]): string[] =>
  findings.map((one) => ('key' in one ? `${one.kind} ${one.key}` : one.kind))

t.test('a lost value', async (t) => {
  const history = [put('a', 'old'), put('a', 'new'), put('b', 'other')]
  const made = await make(t, listed(history, 3, 3))
  const result = await salvage(t, made, spoil('new'))
  t.same([named(result.findings), Object.keys(result.texts)], [['corrupt', 'lost a'], ['b']], 'deletes its key')

  const both = await salvage(t, made, (member) => [spoil('new'), remove(/idx$/)].forEach((change) => change(member)))
  t.same([named(both.findings), both.doubts], [['corrupt', 'lost a'], []], 'is named without the index too')

  const logged = await salvage(t, await make(t, listed(history, 1, 3)), spoil('new'))
  t.same([named(logged.findings), logged.texts['a']], [['repaired'], large('new')], 'is taken from the log')

  const kept = request.put({ key: 'a', ignoreValue: true })
  const copied = await salvage(t, await make(t, listed([...history, kept], 3, 3)), spoil('new'))
  t.same(named(copied.findings), ['corrupt', 'history a', 'lost a'], 'stays lost when the log keeps it')

  const txn = request.txn({ compare: [{ key: 'a', target: 3, value: 'x' }], success: [op.delete({ key: 'b' })] })
  const compared = await salvage(t, await make(t, listed([...history, txn, put('c', '')], 3, 3)), spoil('new'))
  t.same(named(compared.findings), ['corrupt', 'lost a', 'unapplied b', 'unapplied c'], 'ends the replay at a compare')
})

t.test('entries that may not be committed are listed', async (t) => {
  const made = await make(t, listed([put('a', ''), put('b', ''), put('c', '')], 1, 1, { committed: 4 }))
  const { findings, texts, doubts } = await salvage(t, made, () => undefined)
  t.same([named(findings), Object.keys(texts), doubts.length], [['unapplied c'], ['a', 'b'], 1])
})

t.test('a user in an entry that is left out closes the cluster', async (t) => {
  const history = [put('a', ''), put('b', ''), account.addUser('root', 'hash')]
  const { doubts } = await salvage(t, await make(t, listed(history, 1, 1, { committed: 4 })), () => undefined)
  matches(t, doubts, [/is not known to be committed/, /so authentication is on/])
})

t.test('without LevelDB', async (t) => {
  const history = [put('a', 'old'), put('a', 'new'), put('b', ''), request.delete({ key: 'b' })]
  for (const isEncrypted of [false, true]) {
    const values = await salvage(t, await make(t, listed(history, 4, 4, { isEncrypted })), remove(/^MANIFEST/))
    t.same(values.texts, { a: large('new') }, 'the value files give the keys')
    matches(t, values.doubts, [/users, roles and the last writes are lost/, /so authentication is on/])
  }
  const replayed = await salvage(t, await make(t, listed(history, 0, 4)), remove(/^MANIFEST|val$/))
  t.same([replayed.texts, replayed.doubts], [{ a: large('new') }, []], 'a whole log gives everything')
})
