import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { nodeFileSystem } from '../../host/index.js'
import { temporaryDirectory } from '#support/host.js'
import { rejects } from '#support/match.js'
import { saveSnapshot, type SnapshotPart } from './save.js'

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
  const corrupt = Buffer.from(whole).fill(0, 3, 4)
  const cases: [AsyncIterable<SnapshotPart>, RegExp][] = [
    [sent(corrupt, 500), /corrupted in transit/],
    [sent(database, 500), /^sha256 checksum not found \[bytes: 1024\]$/],
    [sent(new Uint8Array(0), 1), /sha256 checksum not found/],
    [sent(whole, 500, new Error('gone')), /^gone$/],
  ]
  for (const [parts, message] of cases) {
    await rejects(t, saveSnapshot(fs, path, parts), { message })
    t.equal(readFileSync(path, 'utf8'), 'old')
    t.notOk(existsSync(`${path}.part`))
  }
  for (const blobBytes of [1, 31, 32, 33, 1024, 1040, 2000]) {
    const shares: number[] = []
    const saved = await saveSnapshot(fs, path, sent(whole, blobBytes), (share) => shares.push(share))
    t.same(saved, { sizeBytes: 1056, version: '3.7.0' })
    t.same(readFileSync(path), whole)
    t.equal(shares.at(-1), 1)
  }
})
