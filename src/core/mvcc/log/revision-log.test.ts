import t from 'tap'
import type { Backend } from '../../../env/index.ts'
import { CHUNK_BYTES, ChunkBuilder, type ChunkView } from './chunk.ts'
import { RevisionLog } from './revision-log.ts'

t.test('smaller caches free the spare slots beyond their limit', async (t) => {
  const log = new RevisionLog({} as unknown as Backend, 0)
  const { memory } = log.rows
  for (let i = 0; i < 4; i++) memory.letGo({ bytes: log.takeRow(CHUNK_BYTES) } as unknown as ChunkView)
  t.equal(memory.spareBytes, 4 * CHUNK_BYTES)
  log.resizeCaches(0, CHUNK_BYTES, 0)
  t.equal(memory.spareBytes, CHUNK_BYTES)
})

t.test('a run of equal values allocates only rows that get a reusable slot', async (t) => {
  for (const sizeBytes of [100, 2000, 3000, 4074, 5000, 7000, 8000]) {
    const log = new RevisionLog({} as unknown as Backend, 0)
    const { memory } = log.rows
    const [take, sizes] = [memory.take.bind(memory), new Set<number>()]
    memory.take = (rowBytes) => {
      const row = take(rowBytes)
      sizes.add(row.buffer.byteLength)
      return row
    }
    for (let main = 1; main <= 300; main++) log.append(main, 0, false, Buffer.alloc(sizeBytes))
    t.same([...sizes], [CHUNK_BYTES], `values of ${sizeBytes} bytes`)
  }
})

function rowOf(value: string): Uint8Array {
  const builder = new ChunkBuilder()
  builder.addRevision(1, 0, false, Buffer.from(value))
  return builder.build()
}

/** A log of one chunk that is not in memory. A fetch gets the row as it was at the call, in a later microtask. */
function coldLog(value: string) {
  let stored = rowOf(value)
  const log = new RevisionLog({ fetch: async () => stored } as unknown as Backend, 0)
  log.adopt(1, 0, stored.length, 0, 0, 0)
  const commit = () => log.flushed(log.collect({ put: (_bucket, _key, row) => void (stored = row), delete: () => {} }))
  const fetch = async () => {
    const view = await log.rows.fetch(log.chunkOf(1, 0), true)
    return Buffer.from(view.bytes.subarray(view.valueStart(0))).toString()
  }
  return { log, commit, fetch }
}

t.test('a fetch outlasts its chunk, also if another one has got its record', async (t) => {
  const { log, commit, fetch } = coldLog('old')
  const { id } = log.chunkOf(1, 0)
  const early = fetch()
  for (const value of ['mid', 'new']) {
    const chunk = log.createChunk(1, 0)
    log.setRow(chunk, rowOf(value))
    log.replace(0, 1, [chunk])
    commit()
  }
  t.equal(log.chunkOf(1, 0).id, id, 'the records of dropped chunks are reused')
  t.same(await Promise.all([early, fetch()]), ['old', 'new'])
})

t.test('a row that has grown is not taken from an earlier fetch', async (t) => {
  const { log, commit, fetch } = coldLog('short')
  const early = fetch()
  log.setRow(log.chunkOf(1, 0), rowOf('extended'))
  commit()
  t.same(await Promise.all([early, fetch()]), ['short', 'extended'])
})
