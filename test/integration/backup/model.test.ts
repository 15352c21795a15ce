// Archives random writes while archivers are killed and started, restores random revisions and times, and compares them
// with a model. Runs on real etcd and on quorate.
//
// QUORATE_BACKUP_SECONDS=60 runs longer, on three members that are killed too; SEED repeats its decisions.

import { execFile } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import {
  Archive,
  DirectoryStore,
  listTimelines,
  openPointInTime,
  type RecoveryTarget,
  verifyArchive,
} from '#src/backup/archive/index.ts'
import { isArchiveName } from '#src/backup/archive/names.ts'
import { runSeed, seededRandom, type SeededRandom } from '#support/base.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference, ReferenceEtcd } from '../../support/reference-etcd.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import type { ServerKind } from '../../support/server.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Archivers, PROGRAM } from './archivers.ts'
import { checkMoment } from './check.ts'
import { Model } from './model.ts'
import { askState, readState, stateText } from './state.ts'
import { ModelTraffic } from './traffic.ts'

const SECONDS = Number(process.env.QUORATE_BACKUP_SECONDS ?? 0)
const SEED = runSeed()
const REVISIONS = 100
const TIMES = 20
const FLIPS = 25
/** Time within which a running archiver sees a change, even on a busy machine. */
const NOTICED_MS = 30_000

t.jobs = 2

const run = promisify(execFile)
const quorate = (...args: string[]) => run(process.execPath, [PROGRAM, ...args], { env: { PATH: process.env.PATH } })

interface Scene {
  readonly workbench: Workbench
  readonly random: SeededRandom
  readonly model: Model
  readonly traffic: ModelTraffic
  readonly archivers: Archivers
  readonly clients: readonly GrpcClient[]
  /** Kills a member and starts it again. */
  readonly shake: () => Promise<void>
}

const setUp = async (t: Test, kind: ServerKind): Promise<Scene> => {
  const workbench = new Workbench(t)
  const random = seededRandom(SEED)
  const model = new Model()
  if (SECONDS === 0) {
    const server = await workbench.start(kind)
    const clients = [workbench.own(new GrpcClient(server.endpoint))]
    const archivers = new Archivers(workbench, server.endpoint, random)
    const traffic = new ModelTraffic(model, random, clients)
    return { workbench, random, model, traffic, archivers, clients, shake: async () => undefined }
  }
  const cluster = await workbench.startCluster({ kind, size: 3 })
  const clients = cluster.members.map(({ client }) => client)
  const shake = async (): Promise<void> => {
    const member = random.pick(cluster.members)
    await member.kill()
    await delay(random.below(2000))
    await member.start()
  }
  // The archivers learn the other members.
  const archivers = new Archivers(workbench, cluster.members[0]!.endpoint, random)
  return { workbench, random, model, traffic: new ModelTraffic(model, random, clients), archivers, clients, shake }
}

/** Writes while archivers are started and killed. */
const writeFor = async ({ random, traffic, archivers, shake }: Scene, ms: number): Promise<void> => {
  const endMs = performance.now() + ms
  let shaking: Promise<void> | undefined
  let nextMs = performance.now() + 300
  while (performance.now() < endMs) {
    await traffic.step()
    if (random.chance(2)) await traffic.compact(1 + random.below(60))
    if (performance.now() < nextMs) continue
    nextMs = performance.now() + 300 + random.below(900)
    // Never without an archiver for long: a compaction would leave a gap, which has a test of its own.
    if (archivers.count === 2) await archivers.kill()
    else {
      const child = archivers.start()
      if (random.chance(50)) await archivers.following(child)
    }
    if (random.chance(40)) shaking ??= shake().finally(() => (shaking = undefined))
  }
  await shaking
}

const open = (directory: string): Promise<Archive> =>
  Archive.open(new DirectoryStore({ fs: nodeFileSystem(), path: directory }))

const caughtUp = async ({ model, archivers }: Scene): Promise<void> => {
  await waitFor(
    'the whole archive',
    async () => {
      const spans = await listTimelines(await open(archivers.directory))
      return spans.some(({ lastRevision }) => lastRevision >= model.revision)
    },
    { intervalMs: 100, detail: () => archivers.log.slice(-4000) },
  )
}

const check = (
  t: Test,
  { model }: Scene,
  archive: Archive,
  target: RecoveryTarget,
  historyBytesMax: number,
  onCorruption?: (error: Error) => void,
): Promise<number> =>
  checkMoment(t, {
    model,
    archive,
    target,
    historyBytesMax,
    seed: SEED,
    ...(onCorruption === undefined ? {} : { onCorruption }),
  })

/** Flips bits: each is detected, and a restore in spite of it is correct. */
const flipBits = async (t: Test, scene: Scene, revisions: readonly number[]): Promise<void> => {
  const { random, workbench, archivers } = scene
  const directory = join(workbench.directory(), 'damaged')
  cpSync(archivers.directory, directory, { recursive: true })
  // A killed archiver may have left a temporary file, which is no part of the archive.
  const names = readdirSync(directory).filter((name) => isArchiveName(name) && statSync(join(directory, name)).size > 0)
  let refused = 0
  for (let i = 0; i < FLIPS; i++) {
    const name = random.pick(names)
    const path = join(directory, name)
    const sound = readFileSync(path)
    const damaged = Buffer.from(sound)
    const at = random.below(damaged.length)
    damaged[at]! ^= 1 << random.below(8)
    writeFileSync(path, damaged)
    const where = `${name}, byte ${at}, seed ${SEED}`
    const problems: string[] = []
    for await (const { part, problem } of verifyArchive(await open(directory)))
      if (problem !== undefined) problems.push(part)
    if (!problems.includes(name)) t.fail(`not found: ${where}`)
    const target: RecoveryTarget = { kind: 'revision', revision: random.pick(revisions) }
    try {
      await check(t, scene, await open(directory), target, 1e9, () => undefined)
    } catch (error) {
      refused++
      if (!(error instanceof Error && /^(NotInArchive|BboltCorrupt)$/.test(error.name))) throw error
    }
    writeFileSync(path, sound)
  }
  t.ok(refused < FLIPS, `${refused} of ${FLIPS} could not be restored`)
}

/** Restores a data directory of ours, and a file for etcd's tool: both must serve the cluster's current state. */
const restoreAndServe = async (t: Test, { workbench, archivers, clients, model }: Scene): Promise<void> => {
  const file = join(workbench.directory(), 'restored.db')
  const toFile = await quorate('backup', 'restore', '--from', archivers.directory, '--output', file)
  t.match(toFile.stdout, new RegExp(`^Restored revision ${model.revision}, `))
  const peer = `http://127.0.0.1:${await freePort()}`
  const flags = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`]
  const expected = stateText(await askState(clients[0]!))
  t.equal(expected, model.at(model.revision))
  const stateOf = async (address: string) => stateText(await askState(workbench.own(new GrpcClient(address))))

  const ours = join(workbench.directory(), 'quorate')
  await quorate('backup', 'restore', `--from=${archivers.directory}`, `--data-dir=${ours}`, ...flags)
  const member = await workbench.start('quorate', { dataDir: ours, flags: ['--name=m1'] })
  t.equal(await stateOf(member.endpoint), expected)

  await t.test('etcd serves the file', { skip: missing('etcdutl') || missingReference('3.7') }, async (t) => {
    const dataDir = join(workbench.directory(), 'etcd')
    await run(mustFindTool('etcdutl'), ['snapshot', 'restore', file, `--data-dir=${dataDir}`, ...flags])
    const etcd = await ReferenceEtcd.start('3.7', dataDir, [], peer)
    try {
      t.equal(await stateOf(etcd.clientUrl.replace('http://', '')), expected)
    } finally {
      await etcd.stop('SIGTERM')
    }
  })
}

for (const kind of ['reference', 'quorate'] as const) {
  const skip = kind === 'reference' && missingReference('3.7')
  t.test(`archives ${kind === 'reference' ? 'etcd' : 'quorate'}`, { skip }, async (t) => {
    const scene = await setUp(t, kind)
    const { random, model, traffic, archivers } = scene
    // Leases in the first snapshot, one of which ends soon.
    const idle = await traffic.grant(7200)
    for (let i = 0; i < 40; i++) await traffic.step()
    await archivers.following(archivers.start())
    const startMs = Date.now()
    await writeFor(scene, SECONDS === 0 ? 4_000 : SECONDS * 1000)

    // A gap: compacted while no archiver ran.
    await caughtUp(scene)
    while (archivers.count > 0) await archivers.kill()
    const before = model.revision
    for (let i = 0; i < 10; i++) await traffic.step()
    await traffic.compact(0)
    await archivers.following(archivers.start())
    await waitFor('the gap', () => /backup: gap in the archive.*compacted/.test(archivers.log))
    await writeFor(scene, 1_500)
    await traffic.settle()
    if (archivers.count === 0) archivers.start()
    await caughtUp(scene)
    await archivers.stop()

    const verified = await quorate('backup', 'verify', '--from', archivers.directory)
    t.notMatch(verified.stdout, /corrupt|missing/)
    const archive = await open(archivers.directory)
    const spans = await listTimelines(archive)
    t.ok(spans.length >= 2, `${spans.length} spans`)
    t.ok(
      spans.some(({ lastRevision }) => lastRevision >= before),
      'everything before the gap',
    )

    const inSpans = (revision: number): boolean =>
      spans.some(({ firstRevision, lastRevision }) => revision >= firstRevision && revision <= lastRevision)
    const revisions = Array.from({ length: model.revision }, (_, i) => i + 1).filter(inSpans)
    for (let i = 0; i < REVISIONS; i++) {
      const revision = random.pick(revisions)
      const restored = await check(t, scene, archive, { kind: 'revision', revision }, random.chance(50) ? 0 : 1e9)
      if (restored !== revision) t.equal(restored, revision)
    }
    const [first] = spans
    const times = Array.from({ length: TIMES }, () => first!.firstMs + random.below(Date.now() - first!.firstMs))
    let earlier = 0
    for (const timeMs of times.sort((a, b) => a - b)) {
      const restored = await check(t, scene, archive, { kind: 'time', timeMs }, 1e9)
      const isInSpan = spans.some(({ firstMs, lastMs }) => timeMs >= firstMs && timeMs <= lastMs)
      const least = Math.max(earlier, isInSpan ? model.revisionAt(timeMs - NOTICED_MS) : 0)
      // The model records a revision a little later than the archive may.
      const most = model.revisionAt(timeMs + NOTICED_MS)
      if (restored < least || restored > most)
        t.fail(`time ${timeMs}: ${restored}, not ${least} to ${most}, seed ${SEED}`)
      earlier = restored
    }
    const newest = await openPointInTime({
      archive,
      target: { kind: 'newest' },
      bumpRevision: 0,
      onCorruption: t.fail,
    })
    t.same((await readState(newest.state)).idle.includes(idle), true, 'a lease without keys')
    await newest.close()
    await flipBits(t, scene, revisions)
    await restoreAndServe(t, scene)
    t.comment(`note: ${model.revision} revisions in ${Date.now() - startMs} ms, ${spans.length} spans, seed ${SEED}`)
  })
}
