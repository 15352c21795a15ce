// Writes a log in parts to a bucket whose requests fail, or are carried out late, while a reader lists and opens it.

import assert from 'node:assert/strict'
import t from 'tap'
import { TestingArchive } from '#support/backup/archive/archive.ts'
import { forSeeds, hasFixedSeeds, type SeededRandom, seedsToRun } from '#support/base.ts'
import { JoinedFiles } from './joined-files.ts'
import { logName, logPartName } from './names.ts'
import type { S3Bucket } from './s3/bucket.ts'
import { BucketLog, LogPartRemover } from './s3/log.ts'

const NAME = logName(1, 0, '0000000a', '0000000b')
const FAILURE = new Error('the request failed')

/** Resolves with false if the bucket has failed. */
const succeeds = (work: Promise<void>): Promise<boolean> =>
  work.then(
    () => true,
    (error: unknown) => (assert.equal(error, FAILURE), false),
  )

class FlakyBucket {
  readonly files = new TestingArchive()
  /** Requests that have failed for their client, and may still be carried out. */
  readonly late: (() => Promise<void>)[] = []
  readonly joined = new JoinedFiles({
    location: 'bucket',
    list: () => this.files.list(),
    remove: (name) => this.remove(name),
    isMissing: (error) => String(error).endsWith('no such file'),
    open: async (name) => {
      const reader = await this.files.open(name)
      this.#readers++
      return { ...reader, close: async () => void this.#readers-- }
    },
  })
  readonly #contents = new Map<string, Uint8Array>()
  readonly #random: SeededRandom
  readonly #failurePercent: number
  #readers = 0

  constructor(random: SeededRandom, failurePercent: number) {
    this.#random = random
    this.#failurePercent = failurePercent
  }

  put(name: string, bytes: Uint8Array): Promise<void> {
    assert.equal(Buffer.compare(this.#contents.get(name) ?? bytes, bytes), 0, `${name} gets another content`)
    this.#contents.set(name, bytes)
    return this.#request(() => this.files.remove(name).then(() => this.files.append(name, bytes)))
  }

  remove(name: string): Promise<void> {
    return this.#request(() => this.files.remove(name))
  }

  async listedBytes(): Promise<number> {
    return (await this.joined.list())[0]?.sizeBytes ?? 0
  }

  /** Checks that the log is a beginning of `content` with at least `leastBytes`. */
  async expect(content: Buffer, leastBytes: number): Promise<void> {
    if (leastBytes === 0) return
    const { pick, below } = this.#random
    const bytesMax = pick([Infinity, 1 + below(leastBytes)])
    const reader = await this.joined.open(NAME, bytesMax)
    assert(reader.sizeBytes >= Math.min(leastBytes, bytesMax), 'the log is too short')
    const cut = below(reader.sizeBytes)
    const read = Buffer.concat([await reader.read(0, cut), await reader.read(cut, reader.sizeBytes - cut)])
    assert.deepEqual(read, content.subarray(0, reader.sizeBytes))
    await reader.close()
    assert.equal(this.#readers, 0, 'a part stays open')
  }

  async #request(work: () => Promise<void>): Promise<void> {
    if (!this.#random.chance(this.#failurePercent)) return work()
    this.late.push(work)
    throw FAILURE
  }
}

async function writeAndRead(random: SeededRandom): Promise<void> {
  const failurePercent = random.pick([0, 10, 40])
  const bucket = new FlakyBucket(random, failurePercent)
  const partRemover = new LogPartRemover(bucket as unknown as S3Bucket, (error) => assert.equal(error, FAILURE))
  const log = new BucketLog(bucket as unknown as S3Bucket, NAME, partRemover)
  // The 65th part replaces those before it.
  const content = random.bytes(random.pick([10, 10, 170, 300]))
  const announcesEnd = random.chance(50)
  let [durable, end, listed] = [0, 0, 0]
  const look = async (): Promise<void> => {
    await partRemover.idle()
    for (const request of bucket.late.splice(random.below(3), 2)) await request()
    await bucket.expect(content, listed)
    listed = await bucket.listedBytes()
    assert(listed >= durable, 'durable bytes are not listed')
  }
  while (durable < content.length) {
    if (end === durable) end = Math.min(content.length, end + 1 + random.below(3))
    if (await succeeds(log.append(content.subarray(durable, end), announcesEnd && end === content.length)))
      durable = end
    else if (end === content.length && random.chance(50)) break
    if (random.below(content.length) < 8) await look()
  }
  await log.close()
  await look()
  if (failurePercent === 0) assert.deepEqual(await bucket.files.list(), [{ name: NAME, sizeBytes: content.length }])
  await bucket.expect(content, listed)
  if (await succeeds(bucket.joined.remove(NAME))) await assert.rejects(bucket.joined.open(NAME), /no such file/)
  else await bucket.expect(content, await bucket.listedBytes())
}

async function readAnyParts(random: SeededRandom): Promise<void> {
  const [bucket, content] = [new FlakyBucket(random, 0), random.bytes(60)]
  const stored = new Set<number>()
  for (let i = 0; i < 12; i++) {
    const start = i === 0 ? 0 : random.below(50)
    const end = start + 1 + random.below(10)
    await bucket.put(logPartName(NAME, start, end), content.subarray(start, end))
    for (let at = start; at < end; at++) stored.add(at)
  }
  assert.equal(await bucket.listedBytes(), Math.max(...stored) + 1)
  const expected = [...content].flatMap((byte, at) => (stored.has(at) ? [byte] : stored.has(at + 1) ? [0] : []))
  await bucket.expect(Buffer.from(expected), 1 + [...content].findIndex((_, at) => !stored.has(at + 1)))
}

const SEEDS = hasFixedSeeds() ? 6 : 200

t.test('a reader gets all durable bytes of a log in parts', () => forSeeds(seedsToRun(SEEDS), writeAndRead))
t.test('parts that overlap are read once, and a hole as one zero', () => forSeeds(seedsToRun(SEEDS), readAnyParts))
