import t from 'tap'
import { IncrementalSyncer } from './incremental-syncer.ts'

const MB = 1e6
const BATCH_BYTES = 24 * MB

/** Returns the duration of a sync. */
type Disk = (bytes: number) => number

const DISKS = {
  fast: (bytes) => 1 + bytes / 1e6,
  'flushes of 40 ms': (bytes) => 40 + bytes / 200_000,
  'flushes of 500 ms': (bytes) => 500 + bytes / 200_000,
  '25 MB/s': (bytes) => 8 + bytes / 25_000,
  '4 MB/s': (bytes) => 1 + bytes / 4000,
} satisfies Record<string, Disk>

/** Syncs a small batch, and returns a function that writes large ones for 10 s. */
async function startedOn(disk: Disk) {
  let [nowMs, unsynced, partBytesMax] = [0, 1, 0]
  const syncer = new IncrementalSyncer({ monotonicMs: () => nowMs })
  const file = {
    write: async ({ length }: Uint8Array) => (unsynced += length),
    syncData: async () => {
      nowMs += disk(unsynced)
      partBytesMax = Math.max(partBytesMax, unsynced)
      unsynced = 0
    },
  } as never
  await syncer.sync(file, unsynced)
  return async (next: Disk) => {
    disk = next
    partBytesMax = 0
    const startedMs = nowMs
    let batches = 0
    for (; nowMs < startedMs + 10_000; batches++) {
      for (let offset = 0; offset < BATCH_BYTES; offset += MB, unsynced += MB) {
        if (syncer.isDue(unsynced, BATCH_BYTES)) await syncer.sync(file, unsynced)
        if (unsynced === 0) await syncer.maybeProbe(file, offset, BATCH_BYTES)
      }
      await syncer.sync(file, unsynced)
    }
    return { batchMs: (nowMs - startedMs) / batches, partBytesMax }
  }
}

for (const [from, before] of Object.entries(DISKS)) {
  t.test(`ten seconds after a change from ${from}, parts are like those of a new store`, async (t) => {
    for (const [to, after] of Object.entries(DISKS)) {
      const [old, fresh] = [await startedOn(before), await startedOn(after)]
      for (const disk of [before, after]) await old(disk)
      await fresh(after)
      const [found, wanted] = [await old(after), await fresh(after)]
      t.ok(found.batchMs <= 1.2 * wanted.batchMs, `${to}: ${found.batchMs} ms for a batch`)
      t.ok(found.partBytesMax <= 1.2 * wanted.partBytesMax, `${to}: ${found.partBytesMax} bytes in a part`)
    }
  })
}

t.test('parts stay small on a saturated disk, also if some syncs wait for the log', async (t) => {
  const disk = DISKS['25 MB/s']
  const write = await startedOn(disk)
  let syncs = 0
  t.equal((await write((bytes) => disk(bytes) + (syncs++ % 2 === 0 ? 7 : 200))).partBytesMax, MB)
})

t.test('parts stay small on a saturated disk, also if every sync waits for the log', async (t) => {
  const disk = DISKS['4 MB/s']
  const write = await startedOn(disk)
  for (let i = 0; i < 3; i++) t.equal((await write((bytes) => disk(bytes) + 400)).partBytesMax, MB)
})

for (const flushMs of [40, 200, 400]) {
  t.test(`probes take at most a twentieth of the time with flushes of ${flushMs} ms`, async (t) => {
    const write = await startedOn(() => flushMs)
    let [syncs, probes] = [0, 0]
    const disk: Disk = (bytes) => {
      syncs++
      if (bytes === 1) probes++
      return flushMs
    }
    for (let i = 0; i < 6; i++) await write(disk)
    t.ok(probes > 0 && probes <= syncs / 20, `${probes} of ${syncs} syncs`)
  })
}
