import t from 'tap'
import { BatchedWriter, WRITE_BATCH_BYTES, writeBatched } from './batched-writer.ts'
import { seededRandom } from '#support/base.ts'

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** File whose writes end when the test says so. */
const heldFile = () => {
  const writes: { end: () => void; fail: (error: Error) => void }[] = []
  return { writes, write: () => new Promise<void>((end, fail) => writes.push({ end, fail })) }
}

t.test('writes pieces of any size in order, in whole batches', async (t) => {
  const random = seededRandom()
  for (const sizeBytes of [0, 1, WRITE_BATCH_BYTES, 3 * WRITE_BATCH_BYTES + 1 + random.below(9999)]) {
    const content = Buffer.from(random.bytes(sizeBytes))
    async function* pieces(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < sizeBytes;) {
        const length = random.below(random.below(40) === 0 ? 2 * WRITE_BATCH_BYTES : 20_000)
        const piece = Buffer.from(content.subarray(at, at + length))
        at += piece.length
        yield piece
        piece.fill(0)
      }
    }
    const written = Buffer.alloc(sizeBytes)
    let writes = 0
    const write = async (bytes: Uint8Array, position: number): Promise<void> => {
      await nextIteration()
      written.set(bytes, position)
      writes++
    }
    await writeBatched({ write }, pieces())
    t.ok(written.equals(content), `${sizeBytes} bytes`)
    t.equal(writes, Math.ceil(sizeBytes / WRITE_BATCH_BYTES))
  }
})

t.test('takes a second batch during a write, and no more', async (t) => {
  const file = heldFile()
  const writer = new BatchedWriter(file)
  await writer.add(new Uint8Array(2 * WRITE_BATCH_BYTES - 1))
  let isTaken = false
  const adding = writer.add(new Uint8Array(1)).then(() => (isTaken = true))
  await nextIteration()
  t.same([isTaken, file.writes.length], [false, 1])
  file.writes[0]!.end()
  await adding
  t.equal(file.writes.length, 2)
})

t.test('reports a failed write at the next batch and at the flush, and writes nothing after it', async (t) => {
  const file = heldFile()
  const writer = new BatchedWriter(file)
  await writer.add(new Uint8Array(WRITE_BATCH_BYTES))
  file.writes[0]!.fail(new Error('disk full'))
  await nextIteration()
  await t.rejects(writer.flush(), /disk full/)
  await t.rejects(writer.add(new Uint8Array(WRITE_BATCH_BYTES)), /disk full/)
  t.equal(file.writes.length, 1)
})

t.test('a broken stream fails only after the write in progress', async (t) => {
  const file = heldFile()
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield new Uint8Array(WRITE_BATCH_BYTES)
    throw new Error('unexpected EOF')
  }
  let isOver = false
  const writing = writeBatched(file, broken()).finally(() => (isOver = true))
  await nextIteration()
  t.notOk(isOver)
  file.writes[0]!.end()
  await t.rejects(writing, /unexpected EOF/)
})
