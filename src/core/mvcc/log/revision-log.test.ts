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
