import { createHash } from 'node:crypto'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { memorySource } from './byte-source.ts'
import { BboltReader } from './reader.ts'
import { SNAPSHOT_BLOB_BYTES, splitIntoBlobs, planSnapshotFile } from './snapshot-file.ts'
import { bucketsOf, type Content, readContent, rowLines } from '#support/storage/bbolt.ts'
import { openSnapshot } from './trailer.ts'

t.test('blobs have equal sizes, independent of the chunks', async (t) => {
  const { below } = seededRandom()
  for (let round = 0; round < 300; round++) {
    const chunks = Array.from({ length: below(12) }, () => Buffer.alloc(below(40), below(256)))
    const size = 1 + below(30)
    async function* source(): AsyncGenerator<Uint8Array> {
      yield* chunks
    }
    const blobs = await Array.fromAsync(splitIntoBlobs(source(), size))
    const whole = Buffer.concat(chunks)
    t.same(Buffer.concat(blobs), whole)
    const lengths = Array.from({ length: Math.ceil(whole.length / size) }, (_, i) =>
      Math.min(size, whole.length - i * size),
    )
    t.same(
      blobs.map(({ length }) => length),
      lengths,
    )
  }
})

t.test('a snapshot is the database in blobs, then its hash; measured and read rows give the same file', async (t) => {
  const rows = Array.from({ length: 3000 }, (_, i) => ({
    key: Buffer.from(String(i).padStart(5, '0')),
    value: Buffer.alloc(i % 500 === 0 ? 70_000 : i % 90, i),
  }))
  const content: Content = [
    ['key', rows],
    ['meta', [{ key: Buffer.from('a'), value: Buffer.from('b') }]],
  ]
  const [key, meta] = bucketsOf(content)
  let told = 0
  const measured = {
    ...key!,
    measure: async (row: (keyBytes: number, valueBytes: number) => void) => {
      told++
      for (const { key, value } of rows) row(key.length, value.length)
    },
  }
  const file = await planSnapshotFile([measured, meta!])
  t.equal(told, 1)
  const blobs = await Array.fromAsync(file.chunks())
  const trailer = blobs.pop()!
  const database = Buffer.concat(blobs)
  t.equal(database.length, file.sizeBytes)
  t.ok(blobs.slice(0, -1).every(({ length }) => length === SNAPSHOT_BLOB_BYTES))
  t.same(trailer, createHash('sha256').update(database).digest())
  const opened = await openSnapshot(memorySource('test.db', Buffer.concat([database, trailer])))
  t.equal(opened.checksum, 'good')
  const reader = await BboltReader.open(opened.database)
  await reader.check()
  t.same(rowLines(await readContent(reader)), rowLines(content))
})
