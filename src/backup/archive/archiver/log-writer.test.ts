import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { keyOf, NO_LEASE } from '../../../base/index.ts'
import { type Clock, type FileSystem, noMetrics, silentLogger } from '../../../env/index.ts'
import { nodeFileSystem, systemClock } from '../../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { matches } from '#support/match.ts'
import { encodeKeyValue, etcdserverpb, mvccpb } from '../../../proto/index.ts'
import { Archive } from '../archive.ts'
import { DirectoryStore } from '../directory-store.ts'
import { LogWriter } from './log-writer.ts'
import { archiverMetrics } from './metrics.ts'

/** Fires every timer in the next turn. */
const quickClock: Clock = { ...systemClock, after: (_delayMs, callback) => systemClock.after(0, callback) }

/** Disk that can become full: half of a write arrives before it fails. */
const fillable = (): { fs: FileSystem; isFull: boolean; failures: number } => {
  const real = nodeFileSystem()
  const disk = {
    isFull: false,
    failures: 0,
    fs: {
      ...real,
      open: async (path: string, how: 'create' | 'edit' | 'read') => {
        const file = await real.open(path, how)
        return {
          write: file.write.bind(file),
          read: file.read.bind(file),
          readNow: file.readNow.bind(file),
          syncData: file.syncData.bind(file),
          truncate: file.truncate.bind(file),
          preallocate: file.preallocate.bind(file),
          sizeBytes: file.sizeBytes.bind(file),
          linkCount: file.linkCount.bind(file),
          close: file.close.bind(file),
          writeDurably: async (bytes: Uint8Array, position: number) => {
            if (!disk.isFull) return file.writeDurably(bytes, position)
            disk.failures++
            await file.write(bytes.subarray(0, bytes.length >> 1), position)
            throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
          },
        }
      },
    },
  }
  return disk
}

const eventsOf = (revision: number, valueBytes: number): Uint8Array => {
  const event = new mvccpb.Event()
  event.kv = encodeKeyValue(keyOf(Buffer.from('k')), 2, revision, revision - 1, Buffer.alloc(valueBytes), NO_LEASE)
  const response = new etcdserverpb.WatchResponse()
  response.events = [mvccpb.EventCodec.encode(event)]
  return etcdserverpb.WatchResponseCodec.encode(response)
}

const setUp = (t: Test, logBytesMax: number) => {
  const path = temporaryDirectory(t)
  const disk = fillable()
  const store = new DirectoryStore({ fs: disk.fs, path, logBytesMax })
  const durable = { revision: 0 }
  const stopping = new AbortController()
  const log = new LogWriter({
    store,
    clock: quickClock,
    logger: silentLogger,
    metrics: archiverMetrics(noMetrics),
    writer: '0000000a',
    syncIntervalMs: 1,
    signal: stopping.signal,
    onDurable: (revision) => (durable.revision = revision),
  })
  return { disk, store, log, durable, stop: () => stopping.abort() }
}

t.test('a full disk delays the log and loses nothing', async (t) => {
  const { disk, store, log, durable } = setUp(t, 10_000)
  await log.begin({ timeline: '0000000b', cluster: 'c', after: 1 })
  for (let revision = 2; revision <= 50; revision++) {
    if (revision === 20) {
      await until(() => durable.revision === 19)
      disk.isFull = true
    }
    if (revision === 40) {
      await until(() => disk.failures > 3)
      t.equal(durable.revision, 19, 'what is not written does not count')
      disk.isFull = false
    }
    await log.events(eventsOf(revision, 1000), revision, revision, true)
  }
  await until(() => durable.revision === 50)
  await log.close()
  const [timeline] = (await Archive.open(store)).timelines
  t.ok(timeline!.logs.length > 2, 'logs of the size that the store wants')
  let after = 1
  for (const file of timeline!.logs) {
    const { runs, corruptions } = await (await Archive.open(store)).scan(file)
    t.same(corruptions, [])
    matches(t, runs, [{ after }])
    after = runs[0]!.to
  }
  t.equal(after, 50)
})

t.test('adding waits while too much is unwritten, unless the archiver stops', async (t) => {
  const { disk, store, log, stop } = setUp(t, 1e9)
  await log.begin({ timeline: '0000000b', cluster: 'c', after: 1 })
  await until(() => log.storedTimeline === '0000000b')
  disk.isFull = true
  let added = 0
  const adding = (async () => {
    for (let revision = 2; revision < 100; revision++) {
      await log.events(eventsOf(revision, 1_000_000), revision, revision, true)
      added++
    }
  })()
  await until(() => disk.failures > 3)
  t.ok(added < 40, `${added} MB were taken`)
  t.equal(log.missing?.after, 1)
  stop()
  await adding
  await until(() => log.missing?.to === 99)
  await log.close()
  // Events after lost ones would look like a history with a hole.
  disk.isFull = false
  await log.begin({ timeline: '0000000b', cluster: 'c', after: 99 })
  await log.events(eventsOf(100, 10), 100, 100, true)
  await log.close()
  const [timeline] = (await Archive.open(store)).timelines
  t.equal(timeline!.logs.length, 1)
  const { runs, corruptions } = await (await Archive.open(store)).scan(timeline!.logs[0]!)
  matches(t, runs, [{ after: 1 }])
  t.ok(runs[0]!.to < 99, `up to ${runs[0]!.to}: what the last write has left`)
  t.ok(
    corruptions.every(({ isCut }) => isCut),
    'nothing but the end is missing',
  )
})

for (const isWhole of [true, false]) {
  t.test(`events of a new watch begin a new log, also after ${isWhole ? 'a revision' : 'a fragment'}`, async (t) => {
    const { store, log, durable } = setUp(t, 1000)
    const start = { timeline: '0000000b', cluster: 'c', after: 1 }
    await log.begin(start)
    await Promise.all([log.events(eventsOf(2, 1000), 2, 2, true), log.events(new Uint8Array(0), 2, 2, isWhole)])
    await until(() => durable.revision === 2)
    await Promise.all([log.begin({ ...start, after: 2 }), log.events(eventsOf(3, 10), 3, 3, true)])
    await until(() => durable.revision === 3)
    await log.close()
    t.same(
      (await Archive.open(store)).timelines[0]!.logs.map(({ after }) => after),
      [1, 2],
    )
  })
}
