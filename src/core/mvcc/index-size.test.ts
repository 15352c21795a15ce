// Runs: own process
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { type Key, keyOf } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { nodeFileSystem, unsyncedFileSystem } from '../../host/index.ts'
import { openDiskStore } from '../../storage/index.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { SURVIVOR_COUNT_BYTES } from './compaction/survivor-counts.ts'
import { type IndexSize, indexSize } from './index-size.ts'
import { KeyIndex } from './keys/key-index.ts'
import { RevisionLog } from './log/revision-log.ts'
import { revisionKey } from './revision-key.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const KEYS = 40_000
const keyAt = (i: number): Key => keyOf(Buffer.from(`/registry/pods/namespace-${i % 100}/pod-${i}`))

const realSize = (): IndexSize => {
  // The second collection waits for the first one to free buffers.
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return { bytes: heapUsed + arrayBuffers, heapBytes: heapUsed }
}

function checkEstimate(t: Test, revision: number): void {
  const empty = realSize()
  const index = new KeyIndex()
  const estimate = (): IndexSize => indexSize(index, { chunkCount: 0 }, { size: 0, attachedKeys: 0 })
  const after = (what: string, change: (key: Key) => void): void => {
    for (let i = 0; i < KEYS; i++) change(keyAt(i))
    const real = realSize()
    for (const part of ['bytes', 'heapBytes'] as const) {
      const ratio = estimate()[part] / (real[part] - empty[part])
      t.ok(ratio > 0.8 && ratio < 1.2, `${part} after ${what}: ${ratio.toFixed(2)} of the real size`)
    }
  }
  after('creations', (key) => index.put(key, ++revision, 0))
  after('updates', (key) => [1, 2, 3].forEach(() => index.put(key, ++revision, 0)))
  const remove = (key: Key): void => index.tombstone(index.get(key)!, ++revision, 0)
  const live = estimate()
  after('deletions', remove)
  t.ok(estimate().bytes <= live.bytes, 'a deleted key is no larger than a live one')
  after('creations of deleted keys', (key) => index.put(key, ++revision, 0))
  after('further generations', (key) => [1, 2, 3].forEach(() => (remove(key), index.put(key, ++revision, 0))))
  const full = realSize().bytes - empty.bytes
  revision++
  for (let i = 0; i < KEYS; i++) index.tombstone(index.get(keyAt(i))!, revision, i)
  for (let i = 0; i < KEYS; i++) if (!index.get(keyAt(i))!.compact(revision)) index.remove(keyAt(i))
  t.same(estimate(), { bytes: 0, heapBytes: 0 }, 'after a compaction at the revision of the deletion')
  const left = realSize().bytes - empty.bytes
  t.ok(left < full / 5 && index.size === 0, `${left} of ${full} bytes stay allocated`)
}

// Small revisions come first: V8 keeps the layout that it has chosen for large ones.
for (const revision of [1, 5e9]) {
  void t.test(
    `from revision ${revision}, the estimate is within a fifth of the real memory, and returns to zero`,
    async (t) => checkEstimate(t, revision),
  )
}

void t.test('the estimate of chunks is within a fifth of the real memory, of which little is heap', async (t) => {
  const [fs, clock] = [unsyncedFileSystem(nodeFileSystem()), new HandClock({ turns: 'process' })]
  const value = Buffer.of()
  const backend = await openDiskStore(temporaryDirectory(t), { fs, clock, logger: silentLogger, hintOf: () => value })
  const log = new RevisionLog(backend, 0)
  const sizesAfter = async (batches: number): Promise<[IndexSize, IndexSize]> => {
    for (let batch = 0; batch < batches; batch++) {
      const mains = Array.from({ length: 1000 }, (_, i) => log.chunkCount + i)
      for (const main of mains) log.adopt(main, 0, 1, 0, 0, 0)
      await backend.write(mains.map((main) => ({ bucket: 'key', key: revisionKey(main, 0), value })))
    }
    return [indexSize(new KeyIndex(), log, { size: 0, attachedKeys: 0 }), realSize()]
  }
  const [before, after] = [await sizesAfter(20), await sizesAfter(60)]
  const perChunk = (part: keyof IndexSize): number[] => after.map((size, i) => (size[part] - before[i]![part]) / 60_000)
  const [estimate, real] = perChunk('bytes') as [number, number]
  t.ok(Math.abs((estimate - SURVIVOR_COUNT_BYTES) / real - 1) < 0.2, `${estimate} bytes estimated, ${real} real`)
  t.ok(perChunk('heapBytes')[1]! < 30, `heap: ${perChunk('heapBytes').join(' estimated, ')} real`)
  await backend.close()
})
