// Another program fills the disk of a whole member at each write of log rotation, compaction, defragmentation and a
// snapshot transfer. The member serves reads, restarts after a power cut on the full disk, and takes writes again once
// keys are deleted. Nothing acknowledged is lost. SEEDS sets the number of passes.
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { invariant } from '#src/base/index.js'
import { seedsToRun } from '#src/base/testing.js'
import type { SimCluster } from '#src/member/testing-cluster.js'
import { errors } from '#src/proto/index.js'
import { DiskMember, newCluster } from './disk-member.js'

t.setTimeout(0)

const KIB = 1024
/** The smallest files, of 64 KiB, and a reserve of 128 KiB. */
const CAPACITY_BYTES = 3 * 1024 * KIB
const KEYS = 40

const keyOf = (i: number): string => `k${String(i).padStart(3, '0')}`

class World {
  readonly cluster: SimCluster = newCluster()
  readonly members: DiskMember[]
  /** Acknowledged state. */
  readonly model = new Map<string, string>()
  /** All keys that were ever written. */
  readonly keys = new Set<string>()
  /** The write that was in flight when a member exited. */
  #unknown: { readonly key: string; readonly value: string | undefined } | undefined
  #writes = 0

  constructor(size: number, seed: number, flags: string[] = []) {
    const names = ['a', 'b', 'c'].slice(0, size)
    const capacityBytes = CAPACITY_BYTES
    this.members = names.map((name) => new DiskMember(this.cluster, { name, names, capacityBytes, seed, flags }))
  }

  get first(): DiskMember {
    return this.members[0]!
  }

  get last(): DiskMember {
    return this.members.at(-1)!
  }

  async boot(): Promise<this> {
    for (const member of this.members) await member.start()
    await this.cluster.drive(Promise.all(this.members.map(({ node }) => node.member.open())))
    return this
  }

  async restart(member: DiskMember): Promise<void> {
    member.crash()
    await member.start()
    await this.cluster.drive(member.node.member.open())
  }

  /** Puts a new value, or deletes the key. Returns false if the write was not acknowledged. */
  async write(key: string, how: 'put' | 'delete' = 'put'): Promise<boolean> {
    const { first, model } = this
    if (first.node.fatal.length > 0) return false
    this.keys.add(key)
    const value = how === 'put' ? `${++this.#writes}`.padEnd(5 * KIB, '.') : undefined
    const status = await (value === undefined ? first.delete(key) : first.put(key, value))
    if (status === undefined) setOrDelete(model, key, value)
    else if (first.node.fatal.length > 0) this.#unknown = { key, value }
    else invariant(status === errors.noSpace && how === 'put', '% failed: %', how, status.message)
    return status === undefined
  }

  /** Writes all keys, and waits for the full reserves. */
  async load(): Promise<this> {
    for (let i = 0; i < KEYS; i++) await this.write(keyOf(i))
    await this.cluster.clock.advance(2100)
    return this
  }

  async deleteSome(): Promise<void> {
    for (let i = 0; i < KEYS; i++) if (i % 5 < 3) await this.write(keyOf(i), 'delete')
  }

  async check(member: DiskMember, when: string): Promise<void> {
    const found = await member.read(this.keys)
    const unknown = this.#unknown
    if (unknown !== undefined && found.get(unknown.key) === unknown.value)
      setOrDelete(this.model, unknown.key, unknown.value)
    this.#unknown = undefined
    invariant(isDeepStrictEqual(found, this.model), '% the member has other data than was acknowledged', when)
  }

  async deleteAll(): Promise<void> {
    invariant((await this.first.delete('k', 'l')) === undefined, 'the deletion failed')
    this.model.clear()
    await this.first.compact()
  }

  /** Follows the manual, after the deletion. */
  async recover(): Promise<void> {
    for (const member of this.members) {
      const error = await member.defragment()
      invariant(error === undefined, 'the defragmentation failed: %', String(error))
    }
    await this.first.disarm()
    invariant(await this.write('after'), 'writes are still refused')
    for (const member of this.members) {
      await this.check(member, 'after the recovery')
      invariant(member.node.fatal.length === 0, 'the member ended: %', String(member.node.fatal[0]))
    }
  }
}

const setOrDelete = (map: Map<string, string>, key: string, value: string | undefined): unknown =>
  value === undefined ? map.delete(key) : map.set(key, value)

interface Scene {
  readonly set: (seed: number) => Promise<World>
  /** The work during which the disk of the last member fills. */
  readonly work: (world: World) => Promise<unknown>
  /** Line that the work logs on a disk with enough space. */
  readonly logs?: string
}

const loaded = async (seed: number): Promise<World> => (await new World(1, seed).boot()).load()

const SCENES: Readonly<Record<string, Scene>> = {
  'log rotation': {
    set: loaded,
    work: async (world) => {
      for (let i = 0; i < 14; i++) await world.write(keyOf(i))
    },
    logs: 'created a new WAL segment',
  },
  compaction: {
    set: async (seed) => {
      const world = await loaded(seed)
      await world.deleteSome()
      return world
    },
    work: async (world) => {
      await world.first.compact()
      // The files are cleaned in the background.
      await world.cluster.clock.advance(5500)
    },
  },
  defragmentation: {
    set: async (seed) => {
      const world = await loaded(seed)
      await world.deleteSome()
      await world.first.compact()
      return world
    },
    work: (world) => world.first.defragment(),
  },
  'snapshot transfer': {
    set: async (seed) => {
      const world = await (await new World(3, seed).boot()).load()
      const { cluster, last } = world
      cluster.cut(last.node, ...world.members.map(({ node }) => node))
      await cluster.clock.advance(2500)
      for (let i = 0; i < 8; i++) await world.write(keyOf(i))
      return world
    },
    work: async ({ cluster, first, last }) => {
      cluster.heal()
      const isOver = (): boolean =>
        last.node.member.revision === first.node.member.revision || cluster.failedTransfers > 0
      await cluster.clock.until(() => isOver() || last.node.fatal.length > 0)
    },
    logs: 'applied snapshot',
  },
}

/** Returns whether the member lived through the work. */
async function fillAt(scene: Scene, seed: number, write: number): Promise<boolean> {
  const world = await scene.set(seed)
  const { cluster, last } = world
  last.fs.fillAtWrite = last.fs.writes + write
  await scene.work(world)
  const [fatal] = last.node.fatal
  // LevelDB takes no write after a failed one, and the disk has filled between the check and that write.
  invariant(fatal === undefined || fatal.message.startsWith('catalogue'), 'the member ended: %', String(fatal))
  const isBehind = last.node.member.revision < world.first.node.member.revision
  if (fatal === undefined && !isBehind) await world.check(last, 'on the full disk')
  if (fatal === undefined && isBehind)
    invariant((await last.read(world.keys, true)).size === KEYS, 'the old state is not served')
  // The other program has taken all that became free meanwhile.
  last.crash()
  last.fs.fill()
  await last.start()
  const opened = last.node.member.open()
  if (!isBehind) {
    await cluster.drive(opened)
    await world.check(last, 'after the restart')
  }
  await world.deleteAll()
  await cluster.drive(opened)
  await world.recover()
  return fatal === undefined
}

for (const [name, scene] of Object.entries(SCENES)) {
  t.test(`the disk fills at each write of a ${name}`, async (t) => {
    const problems: string[] = []
    const counts = { writes: 0, survived: 0 }
    for (const seed of seedsToRun(1)) {
      const healthy = await scene.set(seed)
      const { fs, node } = healthy.last
      const [writesBefore, linesBefore] = [fs.writes, node.logger.lines.length]
      await scene.work(healthy)
      if (scene.logs !== undefined) t.match(JSON.stringify(node.logger.lines.slice(linesBefore)), scene.logs)
      for (let write = 1; write <= fs.writes - writesBefore; write++, counts.writes++) {
        await fillAt(scene, seed, write).then(
          (hasSurvived) => hasSurvived && counts.survived++,
          (error: unknown) => problems.push(`seed ${seed}, write ${write}: ${String(error)}`),
        )
      }
    }
    t.same(problems.slice(0, 5), [], JSON.stringify(counts))
    t.ok(counts.writes >= 4 && counts.survived > counts.writes / 2, 'the work writes, and the member lives through it')
  })
}

/** Writes new keys until one is refused. */
async function writeUntilRefused(world: World): Promise<void> {
  for (let i = 0; await world.write(keyOf(i)); i++) invariant(i < 1000, 'no write is refused')
}

t.test('a member that fills its own disk raises NOSPACE, and again when it is disarmed too early', async (t) => {
  const world = await new World(1, 1).boot()
  const { first, cluster } = world
  await writeUntilRefused(world)
  t.ok(first.hasAlarm)
  t.ok(world.model.size * 5 * KIB > 0.8 * CAPACITY_BYTES, `the log has freed space for ${world.model.size} values`)
  const { index } = first.node.member.applied
  t.equal(await world.write('more'), false)
  t.equal(first.node.member.applied.index, index, 'a refused write is not in the log')
  first.fs.fill()
  await cluster.clock.advance(1000)
  await first.disarm()
  t.equal(await world.write('more'), false)
  t.ok(first.hasAlarm)
  await world.restart(first)
  await world.check(first, 'after the restart')
  await world.deleteAll()
  await world.recover()
})

t.test('a follower with a small disk raises NOSPACE before the entries of the others fill it', async (t) => {
  const world = new World(3, 1)
  const { first, last } = world
  last.fs.capacityBytes = CAPACITY_BYTES / 2
  await world.boot()
  if (last.node.member.isLeader) await world.cluster.drive(last.node.member.handOver())
  await writeUntilRefused(world)
  t.same(
    first.node.state.alarms.list().map(({ memberId }) => memberId),
    [last.node.member.id],
  )
  const { writes } = last.fs
  for (let i = 0; i < 100; i++) await world.write('retried')
  t.ok(last.fs.writes - writes < 20, 'refused writes do not reach its log')
  await world.deleteAll()
  await world.recover()
})

t.test('--quorate-auto-disarm waits for free disk space', async (t) => {
  const world = await (await new World(1, 1, ['--quorate-auto-disarm']).boot()).load()
  const { first, cluster } = world
  await writeUntilRefused(world)
  const { index } = first.node.member.applied
  await cluster.clock.advance(10_000)
  t.ok(first.hasAlarm && first.node.member.applied.index < index + 4, 'the alarm does not come and go')
  await world.deleteAll()
  await cluster.clock.until(() => !first.hasAlarm)
  t.ok(await world.write('after'))
})

t.test('a snapshot that does not fit is refused, frees its space, and raises no alarm', async (t) => {
  const world = await new World(3, 1).boot()
  const { cluster, first, last } = world
  cluster.cut(last.node, ...world.members.map(({ node }) => node))
  await cluster.clock.advance(2500)
  for (let i = 0; i < 300; i++) await world.write(keyOf(i))
  last.fs.fill(1400 * KIB)
  const { usedBytes } = last.fs
  cluster.heal()
  await cluster.clock.until(() => cluster.failedTransfers > 0)
  t.match(String(cluster.transferError), /not enough disk space for the snapshot: \/data\/member has \d+ bytes/)
  await cluster.clock.advance(2000)
  t.same(await last.fs.list('/data/member'), ['reserve', 'snap', 'store', 'wal'])
  t.ok(last.fs.usedBytes <= usedBytes + 8 * KIB)
  t.same([last.node.fatal, first.hasAlarm], [[], false])
  last.fs.capacityBytes *= 4
  await world.check(last, 'with more space')
})
