import { gzipSync } from 'node:zlib'
import t from 'tap'
import { BUCKETS } from '../../env/index.ts'
import { memorySource } from './byte-source.ts'
import { snapshotProblem } from './snapshot-problem.ts'
import { planSnapshotFile } from './snapshot-file.ts'

const HASH_BYTES = 32

const snapshot = async (): Promise<Buffer> => {
  const rows = Array.from({ length: 40 }, (_, i) => ({ key: Buffer.of(i), value: Buffer.alloc(900, i) }))
  const buckets = BUCKETS.map((name) => ({
    name,
    rows: async function* () {
      yield name === 'key' ? rows : []
    },
  }))
  const chunks: Uint8Array[] = []
  for await (const chunk of (await planSnapshotFile(buckets)).chunks()) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}
const whole = await snapshot()
const problemOf = (bytes: Uint8Array): Promise<string | undefined> => snapshotProblem(memorySource('file', bytes))

t.test('names the cause', async (t) => {
  const tar = Buffer.alloc(1024)
  tar.write('s.db')
  tar.write('ustar', 257)
  const cases: readonly [Uint8Array, string | undefined][] = [
    [whole, undefined],
    [whole.subarray(0, -HASH_BYTES), undefined],
    [Buffer.concat([whole.subarray(0, -HASH_BYTES), Buffer.alloc(4096)]), undefined],
    [Buffer.alloc(0), 'the file is empty'],
    [gzipSync(whole), 'gzipped: unpack it first'],
    [Buffer.from('28b52ffd0102', 'hex'), 'compressed with zstd: unpack it first'],
    [Buffer.from('fd377a585a000102', 'hex'), 'compressed with xz: unpack it first'],
    [Buffer.from('BZh91'), 'compressed with bzip2: unpack it first'],
    [Buffer.from('PK\u0003\u0004..'), 'a zip archive: unpack it first'],
    [tar, 'a tar archive: unpack it first'],
    [Buffer.from('\n<html>\n"404"</html>'), 'not a snapshot: it begins with "<html>\\n\\"404\\"</html>"'],
    [Buffer.from('\u001b[2J'), 'not a snapshot'],
    [Buffer.alloc(5000), 'not a snapshot'],
    [whole.subarray(0, 60), 'cut short: 60 bytes'],
    [
      Buffer.concat([whole, Buffer.alloc(1)]),
      `not as it was saved: ${whole.length + 1} bytes instead of ${whole.length}`,
    ],
  ]
  for (const [bytes, problem] of cases) t.equal(await problemOf(bytes), problem)
})

t.test('a snapshot that is cut anywhere is told from a whole one, but for its hash as a whole', async (t) => {
  const silent: number[] = []
  // All of the last sectors, some of the others.
  for (let size = 0; size < whole.length; size += size < whole.length - 2000 ? 61 : 1) {
    const problem = await problemOf(whole.subarray(0, size))
    if (problem === undefined) silent.push(size)
    else if (size >= 80 && problem !== `cut short: ${size} of ${whole.length} bytes`) t.fail(`${size}: ${problem}`)
  }
  t.same(silent, [whole.length - HASH_BYTES])
})
