// Censuses and digests while the chunks change under them.
import t from 'tap'
import { KeyIndex } from '../keys/key-index.ts'
import { ChunkBuilder } from '../log/chunk.ts'
import { RevisionLog } from '../log/revision-log.ts'
import { runStepsToEnd } from '../slices.ts'
import { SurvivorCounts } from './survivor-counts.ts'
import { hashKvSteps } from './hash.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'

/** Returns a log of the revisions 1 to `count`. Each gets a chunk, unless it is small. */
function logOf(count: number, valueBytes: number): RevisionLog {
  const log = new RevisionLog(new MemoryBackend(), 0)
  for (let main = 1; main <= count; main++) {
    log.append(main, 0, false, Buffer.alloc(valueBytes, main))
    log.pack()
  }
  return log
}

/** Merges the chunk at `pos` with the next, as a compaction does. */
function merge(log: RevisionLog, pos: number): void {
  const builder = new ChunkBuilder()
  for (const view of [log.chunkAt(pos)!.view!, log.chunkAt(pos + 1)!.view!])
    builder.add(view.bytes, view.start(0), view.end(0), false)
  const chunk = log.createChunk(log.chunkAt(pos)!.main, 0)
  log.setRow(chunk, builder.build())
  log.replace(pos, 2, [chunk])
}

t.test('a merged chunk has no count, and the others keep theirs', async (t) => {
  const log = logOf(5, 5000)
  const survivorCounts = runStepsToEnd(SurvivorCounts.beginSteps(log))
  for (const main of [3, 4]) survivorCounts.add(main, 0)
  merge(log, 1)
  t.strictSame(
    [0, 1, 2].map((pos) => survivorCounts.countOf(log.chunkAt(pos)!, log.chunkAt(pos + 1)!)),
    [0, undefined, 1],
  )
})

t.test('counting continues at its revision when chunks go during a pause', async (t) => {
  const log = logOf(0, 0)
  for (let main = 1; main <= 10_000; main++) log.adopt(main, 0, 5000, 0, 0, 0)
  const steps = SurvivorCounts.beginSteps(log)
  t.notOk(steps.next().done)
  log.replace(0, 100, [])
  const survivorCounts = runStepsToEnd(steps)
  for (let main = 101; main <= 10_000; main++) survivorCounts.add(main, 0)
  const counts = Array.from({ length: 9899 }, (_, pos) =>
    survivorCounts.countOf(log.chunkAt(pos)!, log.chunkAt(pos + 1)!),
  )
  t.ok(counts.every((count) => count === 1))
})

t.test('a hash counts no revision twice when its last chunk is merged with the next', async (t) => {
  for (const first of [0, 1]) {
    const state = { index: new KeyIndex(), log: logOf(300, 5000), backend: new MemoryBackend() }
    const expected = runStepsToEnd(hashKvSteps(state, 300, -1))
    const steps = hashKvSteps(state, 300, -1)
    t.notOk(steps.next().done)
    for (let pos = first; pos + 1 < state.log.chunkCount; pos++) merge(state.log, pos)
    t.same(runStepsToEnd(steps), expected)
  }
})

t.test('a chunk with dead revisions has no digest after it is extended', async (t) => {
  const log = logOf(3, 10)
  log.setDead(log.chunkAt(0)!, 1, 31, Uint8Array.of(1))
  log.append(4, 0, false, Buffer.alloc(10))
  log.pack()
  t.same([log.chunkCount, log.chunkAt(0)!.digestCount], [1, 0])
})
