import t from 'tap'
import '#support/poison.ts'
import { BatchedWriter, BlockPool } from './index.ts'

t.test('a block is overwritten when it is released', async (t) => {
  const block = new BlockPool().allocate(100).fill(1)
  block.release?.()
  t.notOk(block.includes(1))
})

t.test('a batch is overwritten when it is written, not before', async (t) => {
  let kept: Uint8Array = Uint8Array.of(1)
  const writer = new BatchedWriter({
    write: async (bytes) => {
      kept = await Promise.resolve(bytes)
      t.same([...kept], [1, 1])
    },
  })
  await writer.add(Uint8Array.of(1, 1))
  await writer.flush()
  t.notOk(kept.includes(1))
})
