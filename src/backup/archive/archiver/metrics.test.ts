// The metrics of a whole archiver, while its archive works, fails, and meets another cluster.

import t from 'tap'
import { HOUR_MS, TestingArchive } from '#support/backup/archive/archive.ts'
import { ModelCluster } from '#support/backup/archive/cluster.ts'
import { HandClock } from '#support/env.ts'
import { metricIn } from '#support/metrics.ts'
import { concatBytes } from '../../../base/index.ts'
import { silentLogger } from '../../../env/index.ts'
import { memorySource } from '../../../storage/index.ts'
import { MetricsRegistry } from '../../../telemetry/metrics/index.ts'
import type { ArchiveStore } from '../store.ts'
import { Archiver } from './archiver.ts'

t.test('the metrics follow the archive', async (t) => {
  const [clock, files, metrics] = [new HandClock(), new TestingArchive(), new MetricsRegistry(new Map())]
  const valueOf = (series: string): number => metricIn(metrics.render(), series)
  const disk = { isFull: false, logBytes: 0 }
  const append = (name: string, bytes: Uint8Array): void => {
    if (disk.isFull) throw new Error('no space left')
    files.append(name, bytes)
  }
  const store: ArchiveStore = {
    location: 'memory',
    logBytesMax: Infinity,
    logAgeMaxMs: HOUR_MS,
    appendPauseMs: 0,
    aheadBytesMax: 0,
    list: () => files.list(),
    open: (name) => files.open(name),
    remove: (name) => files.remove(name),
    create: async (name) => ({
      append: async (bytes) => {
        append(name, bytes)
        disk.logBytes += bytes.length
      },
      close: async () => undefined,
    }),
    save: async (chunks, nameOf) => {
      const bytes = concatBytes(await Array.fromAsync(chunks))
      const name = await nameOf(memorySource('', bytes))
      append(name, bytes)
      return name
    },
  }
  let ids = 0
  const newId = (): string => String(++ids).padStart(8, '0')
  const follow = async (cluster: ModelCluster): Promise<Archiver> => {
    const archiver = new Archiver({
      store,
      encrypts: false,
      clock,
      logger: silentLogger,
      metrics,
      writer: newId(),
      newTimeline: newId,
      endpoints: { watch: cluster.endpoints(clock), fulls: cluster.endpoints(clock) },
      fullEveryMs: 20_000,
      keepMs: HOUR_MS,
      syncIntervalMs: 100,
      leaseIntervalMs: 5000,
    })
    await archiver.open()
    await clock.advance(7000)
    return archiver
  }

  const cluster = new ModelCluster(1n)
  const startSeconds = Math.floor(clock.wallMs() / 1000)
  const first = await follow(cluster)
  cluster.toggle(['a', 'b', 'c'])
  await clock.advance(1000)
  t.equal(valueOf('quorate_backup_revision'), 2)
  t.equal(valueOf('quorate_backup_events_total'), 3)
  t.equal(valueOf('quorate_backup_log_bytes_total'), disk.logBytes)
  const fullSeconds = valueOf('quorate_backup_full_snapshot_timestamp_seconds')
  t.ok(fullSeconds >= startSeconds && fullSeconds <= startSeconds + 7, `Unix time ${fullSeconds}`)
  t.equal(valueOf('quorate_backup_failing'), 0)

  disk.isFull = true
  for (const key of ['a', 'b']) cluster.toggle([key])
  await clock.advance(30_000)
  t.ok(valueOf('quorate_backup_write_errors_total') > 0)
  t.ok(valueOf('quorate_backup_full_snapshot_errors_total') > 0)
  t.equal(valueOf('quorate_backup_failing{reason="snapshot_failed"}'), 1)
  t.equal(valueOf('quorate_backup_lag_revisions'), 2)
  t.ok(valueOf('quorate_backup_lag_seconds') >= 30)

  disk.isFull = false
  await clock.advance(60_000)
  t.same([valueOf('quorate_backup_lag_revisions'), valueOf('quorate_backup_gaps_total')], [0, 0])
  await first.close()
  // Its revision is below that of the archive.
  const second = await follow(new ModelCluster(1n))
  t.equal(valueOf('quorate_backup_gaps_total'), 1)
  await second.close()
})
