import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import type { FileHandle, FileSystem } from '../../env/index.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { NextSegment } from './next-segment.ts'

const KIB = 1024
const SEGMENT = 4 * 1024 * KIB

/** A file system on real files that reports the lengths of durable writes. */
const setUp = (t: Test) => {
  const root = temporaryDirectory(t)
  const pieces: number[] = []
  const disk = { isFull: false }
  const told = (file: FileHandle): FileHandle =>
    Object.assign(Object.create(file) as FileHandle, {
      writeDurably: (bytes: Uint8Array, position: number) => {
        if (disk.isFull) return Promise.reject(new Error('no space left on device'))
        pieces.push(bytes.length)
        return file.writeDurably(bytes, position)
      },
      preallocate: (sizeBytes: number) => file.preallocate(sizeBytes),
      truncate: (sizeBytes: number) => file.truncate(sizeBytes),
      syncData: () => file.syncData(),
      sizeBytes: () => file.sizeBytes(),
      close: () => file.close(),
    })
  const real = nodeFileSystem()
  const fs = Object.assign(Object.create(real) as FileSystem, {
    open: async (path: string, how: 'create' | 'edit' | 'read') => told(await real.open(path, how)),
  })
  const path = join(root, 'next.tmp')
  return { next: new NextSegment(fs, path, SEGMENT), pieces, path, disk }
}

const sum = (pieces: readonly number[]): number => pieces.reduce((total, piece) => total + piece, 0)

t.test('writes zeros in whole pieces while the log grows slowly, a megabyte ahead of it', async (t) => {
  const { next, pieces } = setUp(t)
  next.fillAhead(0)
  await until(() => sum(pieces) === 1024 * KIB)
  pieces.length = 0
  for (let offset = 400; offset < 512 * KIB; offset += 400) {
    await until(() => {
      next.fillAhead(offset)
      return sum(pieces) >= offset
    })
  }
  t.ok(
    pieces.every((piece) => piece === 256 * KIB),
    `pieces of ${[...new Set(pieces)].join()}`,
  )
  await next.discard()
})

t.test('writes the same pieces while the log grows fast, none past the end of the segment', async (t) => {
  const { next, pieces, path } = setUp(t)
  next.fillAhead(SEGMENT / 2 - 1024 * KIB)
  await until(() => sum(pieces) === SEGMENT / 2)
  t.same([...new Set(pieces)], [256 * KIB])
  await until(() => {
    next.fillAhead(SEGMENT - 100)
    return sum(pieces) === SEGMENT
  })
  next.fillAhead(SEGMENT)
  const file = await next.take()
  t.equal(await file.sizeBytes(), SEGMENT)
  t.ok(readFileSync(path).every((byte) => byte === 0))
  t.equal(sum(pieces), SEGMENT)
  await file.close()
})

t.test('on a full disk the zeros are dropped, and the file is created anew when it is needed', async (t) => {
  const { next, pieces, path, disk } = setUp(t)
  next.fillAhead(0)
  await until(() => sum(pieces) === 1024 * KIB)
  disk.isFull = true
  await until(() => {
    next.fillAhead(512 * KIB)
    return statSync(path).size === 0
  })
  const file = await next.take()
  t.equal(await file.sizeBytes(), SEGMENT)
  await file.close()
})

t.test('writes no zeros for large appends', async (t) => {
  const { next, pieces } = setUp(t)
  next.fillAhead(0)
  await until(() => sum(pieces) === 1024 * KIB)
  for (const offset of [1024 * KIB, 2048 * KIB]) next.fillAhead(offset, 1024 * KIB)
  await until(() => {
    next.fillAhead(2048 * KIB + 400)
    return sum(pieces) > 1024 * KIB
  })
  await next.discard()
  t.equal(sum(pieces), (1024 + 256) * KIB, 'but for the small one behind them')
})
