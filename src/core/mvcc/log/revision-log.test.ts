import t from 'tap'
import type { Backend } from '../../../env/index.js'
import { CHUNK_BYTES, type ChunkView } from './chunk.js'
import { RevisionLog } from './revision-log.js'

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
