import { createHash } from 'node:crypto'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { rejects } from '#support/match.ts'
import { outputSnapshot, type SnapshotPart } from './save.ts'

const database = Buffer.alloc(1024, 'data')
const whole = Buffer.concat([database, createHash('sha256').update(database).digest()])

async function* sent(bytes: Uint8Array, blobBytes: number, error?: Error): AsyncGenerator<SnapshotPart> {
  for (let at = 0; at < bytes.length; at += blobBytes) {
    const blob = bytes.subarray(at, at + blobBytes)
    yield { blob, remainingBytes: bytes.length - at - blob.length, version: '3.7.0' }
  }
  if (error !== undefined) throw error
}

t.test('the file gets its name only when it is complete and valid', async (t) => {
  const dir = temporaryDirectory(t)
  const path = join(dir, 'x.db')
  const fs = nodeFileSystem()
  writeFileSync(path, 'old')
  writeFileSync(`${path}.part`, 'left by a killed one')
  writeFileSync(`${path}.run-0123abcd.part`, 'left by another')
  const corrupt = Buffer.from(whole).fill(0, 3, 4)
  const cases: [AsyncIterable<SnapshotPart>, RegExp][] = [
    [sent(corrupt, 500), /corrupted in transit/],
    [sent(database, 500), /^sha256 checksum not found \[bytes: 1024\]$/],
    [sent(new Uint8Array(0), 1), /sha256 checksum not found/],
    [sent(whole, 500, new Error('gone')), /^gone$/],
  ]
  for (const [parts, message] of cases) {
    await rejects(t, outputSnapshot(fs, path, parts), { message })
    t.equal(readFileSync(path, 'utf8'), 'old')
    t.same(readdirSync(dir), ['x.db'])
  }
  for (const blobBytes of [1, 31, 32, 33, 1024, 1040, 2000]) {
    const shares: number[] = []
    const saved = await outputSnapshot(fs, path, sent(whole, blobBytes), (share) => shares.push(share))
    t.same(saved, { sizeBytes: 1056, version: '3.7.0' })
    t.same(readFileSync(path), whole)
    t.equal(shares.at(-1), 1)
  }
})

t.test('runs that overlap each save their own complete file', async (t) => {
  const dir = temporaryDirectory(t)
  const path = join(dir, 'x.db')
  const others = ['x.db.20270101.part', 'y.db.run-0123abcd.part']
  for (const name of others) writeFileSync(join(dir, name), '')
  /** Starts a run, and returns the function that finishes it. */
  const begin = () =>
    new Promise<() => Promise<unknown>>((begun) => {
      async function* parts(): AsyncGenerator<SnapshotPart> {
        await new Promise<void>((resume) =>
          begun(() => {
            resume()
            return saved
          }),
        )
        yield* sent(whole, 500)
      }
      const saved = outputSnapshot(nodeFileSystem(), path, parts())
    })
  for (const finish of [await begin(), await begin()]) {
    await finish()
    t.ok(readFileSync(path).equals(whole))
  }
  t.same(readdirSync(dir).sort(), ['x.db', ...others])
})

t.test('saves into a directory that cannot be listed', async (t) => {
  const path = join(temporaryDirectory(t), 'x.db')
  await outputSnapshot({ ...nodeFileSystem(), list: () => Promise.reject(new Error('EACCES')) }, path, sent(whole, 500))
  t.same(readFileSync(path), whole)
})
