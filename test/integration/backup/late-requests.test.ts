// No late or repeated request makes an archive in a bucket shorter.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { LogWriter } from '#src/backup/archive/archiver/log-writer.ts'
import { archiverMetrics } from '#src/backup/archive/archiver/metrics.ts'
import { prune } from '#src/backup/archive/archiver/prune.ts'
import { findResumePoint } from '#src/backup/archive/archiver/resume.ts'
import {
  Archive,
  type ArchiveSource,
  DirectoryStore,
  SealedStore,
  findCorruptTail,
  openPointInTime,
} from '#src/backup/archive/index.ts'
import { fullSnapshotName, logName } from '#src/backup/archive/names.ts'
import { RecordKind, encodeRecord, encodeSeenRevision, encodeStartRecord } from '#src/backup/archive/records.ts'
import { S3Store } from '#src/backup/archive/s3/index.ts'
import type { ArchiveReader } from '#src/backup/archive/store.ts'
import { bucketOf } from '#src/backup/snapshot/index.ts'
import { NO_LEASE, keyOf } from '#src/base/index.ts'
import { noMetrics, silentLogger } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { encodeKeyValue, etcdserverpb, mvccpb } from '#src/proto/index.ts'
import { planSnapshotFile } from '#src/storage/index.ts'
import { putRecord } from '#support/backup/archive/archive.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { matches } from '#support/match.ts'
import { readState } from './state.ts'
import { FATES, PART_BYTES, UnrulyStore } from './unruly-store.ts'

const [TIMELINE, OLD_TIMELINE] = ['0000000a', '00000009']
const LOG = logName(1, 0, TIMELINE, '0000000b')
const LOG_BYTES = 1500
const DAY_MS = 86_400_000
const fs = nodeFileSystem()
const directory = temporaryDirectory(t)
const warnings: string[] = []
const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) }
const emptySnapshot = await planSnapshotFile(['key', 'lease', 'meta'].map((name) => bucketOf(name, [])))

const storeIn = (bucket: UnrulyStore, killed?: AbortSignal): S3Store => {
  const options = { fs, logger, temporaryDirectory: directory, id: 'test', isWriter: true }
  return Object.assign(new S3Store({ ...options, bucket: bucket.connect(killed) }), { logBytesMax: LOG_BYTES })
}

const startRecord = (timeMs: number): Uint8Array =>
  encodeRecord(RecordKind.start, timeMs, encodeStartRecord({ format: 1, cluster: 'c', after: 1 }))

/** Each revision puts two keys of its own, in two fragments. Some fill a log at once. */
function fragmentOf(revision: number, isWhole: boolean): Uint8Array {
  const value = Buffer.alloc(revision % 13 === 0 ? LOG_BYTES : 1)
  const kv = encodeKeyValue(keyOf(Buffer.from(`${revision} ${isWhole}`)), revision, revision, 1, value, NO_LEASE)
  const events = [mvccpb.EventCodec.encode(Object.assign(new mvccpb.Event(), { kv }))]
  return etcdserverpb.WatchResponseCodec.encode(
    Object.assign(new etcdserverpb.WatchResponse(), { events, fragment: !isWhole }),
  )
}

async function insist(run: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      return void (await run())
    } catch (error) {
      if (!String(error).includes('s3://bucket')) throw error
    }
  }
}

async function restoresAll(t: Test, store: ArchiveSource, last: number): Promise<void> {
  const opened = new Map<string, Promise<ArchiveReader>>()
  const open = (name: string) => opened.get(name) ?? opened.set(name, store.open(name)).get(name)!
  const archive = await Archive.open({ ...store, list: () => store.list(), open })
  t.equal(await findCorruptTail(archive), undefined)
  const expected: string[] = []
  for (let revision = 2; revision <= last; revision++) {
    const target = { kind: 'revision', revision } as const
    const point = await openPointInTime({
      archive,
      target,
      bumpRevision: 0,
      onCorruption: (error) => t.error(error),
    })
    expected.push(`${revision} false`, `${revision} true`)
    const keys = [...(await readState(point.state)).keys.keys()]
    if (keys.join() !== expected.join()) return void t.same(keys, expected)
  }
}

const drawn = new Set<string>()

for (const seed of seedsToRun(2)) {
  await t.test(`every durable revision is restored, across stops and kills; seed ${seed}`, async (t) => {
    const random = seededRandom(seed)
    const bucket = new UnrulyStore(random.fork())
    const clock = new HandClock({ turns: 'process', isQuick: true })
    const keys = seed % 2 === 0 ? [{ id: 'key', secret: random.bytes(32) }] : []
    // Earlier releases leave a log under its own name, finished or not.
    const records = [false, true].map((isWhole) =>
      encodeRecord(RecordKind.events, clock.wallMs(), fragmentOf(2, isWhole)),
    )
    bucket.objects.set(
      logName(1, clock.wallMs(), TIMELINE, 'ffffffff'),
      Buffer.concat([startRecord(clock.wallMs()), ...records]),
    )
    bucket.faultPercent = 50
    let durable = 2
    for (let run = 0; run < 5; run++) {
      const [stopped, killed] = [new AbortController(), new AbortController()]
      const store = new SealedStore(storeIn(bucket, killed.signal), keys)
      const { timeline, cluster, revisions } = (await findResumePoint(store, true)).position!
      t.ok(revisions.complete >= durable, 'the next archiver finds all that was durable')
      const writer = `0000000${run}`
      for (let i = 0; i < 2; i++) {
        bucket.objects.set(fullSnapshotName(i, run * 1000, OLD_TIMELINE), Buffer.alloc(0))
        bucket.objects.set(logName(i, 0, OLD_TIMELINE, writer), Buffer.alloc(0))
        await insist(() =>
          store.save(emptySnapshot.chunks(), async () => fullSnapshotName(1, clock.wallMs(), timeline)),
        )
      }
      // The old timeline goes only when the current one has a snapshot older than `keepMs`.
      const nowMs = clock.wallMs() + 2 * DAY_MS
      await insist(() => prune({ store, logger, nowMs, keepMs: DAY_MS, currentTimeline: timeline }))
      const log = new LogWriter({
        store,
        clock,
        logger,
        writer,
        metrics: archiverMetrics(noMetrics),
        syncIntervalMs: 0,
        signal: stopped.signal,
        onDurable: (revision) => (durable = Math.max(durable, revision)),
      })
      await log.begin({ timeline, cluster, after: revisions.complete })
      for (let revision = revisions.complete + 1, left = 5 + random.below(20); left-- > 0; revision++) {
        for (const isWhole of [false, true]) {
          await log.events(fragmentOf(revision, isWhole), clock.wallMs(), revision - (isWhole ? 0 : 1), isWhole)
          for (let turns = random.below(4); turns > 0; turns--) await nextTurn()
        }
        if (random.chance(20))
          await log.note(encodeRecord(RecordKind.seen, clock.wallMs(), encodeSeenRevision(revision)))
        if (random.chance(10)) await log.begin({ timeline, cluster, after: revision })
        if (random.chance(20)) bucket.release(1)
      }
      if (random.chance(50)) killed.abort()
      stopped.abort()
      await log.close()
    }
    bucket.release()
    t.ok(durable > 10)
    await restoresAll(t, new SealedStore(storeIn(bucket), keys), durable)
    for (const each of bucket.drawn) drawn.add(each)
  })
}

await t.test('a snapshot in several parts stays whole', async (t) => {
  const bucket = new UnrulyStore(seededRandom())
  const [store, content] = [storeIn(bucket), Buffer.alloc(PART_BYTES + 1, 'snapshot.')]
  bucket.faultPercent = 50
  for (let i = 0; bucket.drawn.size < 4 * FATES.length && i < 100; i++) {
    const name = fullSnapshotName(i, 0, TIMELINE)
    await insist(() => store.save(Readable.from([content]), async () => name))
    bucket.release()
    t.ok(bucket.objects.get(name)!.equals(content))
    bucket.objects.clear()
  }
  for (const each of bucket.drawn) drawn.add(each)
})

if (hasFixedSeeds()) {
  const kinds = ['appended', 'log', 'full', 'uploadId'].flatMap((what) => [`PUT ${what}`, `DELETE ${what}`])
  const all = [...kinds, 'POST uploads', 'POST uploadId'].flatMap((kind) => FATES.map((fate) => `${kind}: ${fate}`))
  t.same(
    all.filter((each) => !drawn.has(each)),
    [],
    'each kind of request has met each fate',
  )
}

/** Returns an open log with the revisions up to `last`, each in an append of its own. */
async function logUpTo(store: S3Store, last: number) {
  const log = await store.create(LOG)
  await insist(() => log.append(startRecord(0)))
  for (let revision = 2; revision <= last; revision++) await insist(() => log.append(putRecord(revision, 0)))
  await store.idle()
  return log
}

const scanOf = (archive: Archive) => archive.scan(archive.timelines[0]!.logs[0]!)

t.test('a long log has few parts, and a reader follows it when they are replaced', async (t) => {
  const bucket = new UnrulyStore(seededRandom())
  const store = storeIn(bucket)
  const log = await logUpTo(store, 70)
  t.equal(bucket.objects.size, 6)
  const archive = await Archive.open(storeIn(bucket))
  await log.close()
  await store.idle()
  t.same([...bucket.objects.keys()], [LOG], 'as earlier releases read it')
  matches(t, (await scanOf(archive)).runs, [{ after: 1, to: 70 }])
})

t.test('a copy in a directory has the unfinished log, and a lost part is corruption', async (t) => {
  const bucket = Object.assign(new UnrulyStore(seededRandom()), { faultPercent: 30 })
  await logUpTo(storeIn(bucket), 70)
  bucket.release()
  const path = temporaryDirectory(t)
  for (const [name, bytes] of bucket.objects) writeFileSync(join(path, name), bytes)
  const copy = new DirectoryStore({ fs, path })
  const { runs, corruptions } = await scanOf(await Archive.open(copy))
  t.same([runs, corruptions, await copy.listOthers()], [[{ after: 1, to: 70, position: 0 }], [], []])
  await fs.remove(join(path, [...bucket.objects.keys()].sort().at(-2)!))
  // Revision 70 may have begun in the lost part, so the run after the gap is empty.
  matches(t, await scanOf(await Archive.open(copy)), {
    runs: [
      { after: 1, to: 68 },
      { after: 70, to: 70 },
    ],
    corruptions: [{ isCut: false }],
  })
  await copy.remove(LOG)
  t.same(await fs.list(path), [])
})

t.test('tidying up is never fatal', async (t) => {
  for (const [kind, status, count] of [
    ['GET uploads', 404, 0],
    ['GET uploads', 500, 1],
    ['DELETE appended', 403, 1],
    ['PUT log', 503, 1],
  ] as const) {
    const bucket = new UnrulyStore(seededRandom())
    bucket.refusal = (each) => (each === kind ? status : undefined)
    warnings.length = 0
    const store = storeIn(bucket)
    await store.prepare(0)
    await (await logUpTo(store, 3)).close()
    await store.idle()
    matches(t, (await scanOf(await Archive.open(store))).runs, [{ to: 3 }], kind)
    t.equal(warnings.length, count)
  }
  const path = temporaryDirectory(t)
  await fs.makeDirectory(join(path, '.0000000b-0.part'))
  await t.resolves(new DirectoryStore({ fs, path }).prepare())
})
