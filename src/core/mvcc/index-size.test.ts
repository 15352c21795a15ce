import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { type Key, keyOf } from '../../base/index.js'
import { type IndexSize, indexSize } from './index-size.js'
import { KeyIndex } from './key-index.js'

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

void t.test('the estimate is within a fifth of the real memory, and returns to zero', async (t) => {
  const empty = realSize()
  const index = new KeyIndex()
  const estimate = (): IndexSize => indexSize(index, { chunkCount: 0 }, { size: 0, attachedKeys: 0 })
  let revision = 1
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
  for (let i = 0; i < KEYS; i++) index.get(keyAt(i))!.compact(revision)
  t.equal(index.records.chains.usedBytes, 0)
  // Freed blocks stay allocated.
  Object.assign(empty, { bytes: empty.bytes + index.records.chains.bytes })
  after('deletions', (key) => index.tombstone(index.get(key)!, ++revision, 0))
  for (let i = 0; i < KEYS; i++) if (!index.get(keyAt(i))!.compact(revision + 1)) index.remove(keyAt(i))
  t.same(estimate(), { bytes: 0, heapBytes: 0 })
})
