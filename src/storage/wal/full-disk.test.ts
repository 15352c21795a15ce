// The log on a disk that is full, or nearly so.

import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { clusterId, index, memberId, term } from '../../base/index.ts'
import { until } from '#support/base.ts'
import { type FileSystem, silentLogger } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { rejects } from '#support/match.ts'
import { NextSegment } from './next-segment.ts'
import { createWal, openWal } from './open.ts'

const MIB = 1024 * 1024
const fs = nodeFileSystem()

/** Writes two entries, of which the second is torn. `open` fails with `code` halfway through copying a file. */
async function tornLog(t: Test) {
  const root = temporaryDirectory(t)
  const [directory, snap] = [join(root, 'wal'), join(root, 'snap')]
  const options = { clock: new HandClock(), logger: silentLogger, segmentBytes: 64 * 1024 }
  const wal = await createWal(fs, directory, snap, { memberId: memberId(1n), clusterId: clusterId(2n) }, options)
  for (const at of [1, 2]) {
    await wal.append(undefined, [{ type: 0, term: term(1), index: index(at), data: Buffer.alloc(2000, `${at}`) }])
  }
  await wal.close()
  const path = join(directory, '0000000000000000-0000000000000000.wal')
  writeFileSync(path, readFileSync(path).fill(0, 3072))
  const open = (code: string) => {
    const copy = async (_from: string, to: string): Promise<void> => {
      writeFileSync(to, 'a part')
      throw Object.assign(new Error(code), { code })
    }
    return openWal(Object.assign(Object.create(fs) as FileSystem, { copy }), directory, snap, options)
  }
  return { path, open }
}

t.test('repairs a torn segment without a copy of it if there is no space for one', async (t) => {
  const { path, open } = await tornLog(t)
  const { wal, recovered } = await open('ENOSPC')
  await wal.close()
  t.same(
    recovered.entries.map((entry) => entry.index),
    [1],
  )
  t.notOk(existsSync(`${path}.broken`))
})

t.test('leaves a torn segment as it is if its copy fails for another reason', async (t) => {
  const { path, open } = await tornLog(t)
  const before = readFileSync(path)
  await rejects(t, open('EIO'), { code: 'EIO' })
  t.ok(readFileSync(path).equals(before))
})

t.test('the next segment gives its blocks back, and keeps its size', async (t) => {
  const path = join(temporaryDirectory(t), 'next.tmp')
  const next = new NextSegment(fs, path, 4 * MIB)
  await until(() => statSync(path, { throwIfNoEntry: false })?.size === 4 * MIB)
  // Shows whether the file was cut: file systems differ in how they count blocks.
  writeFileSync(path, 'mark', { flag: 'r+' })
  next.fillAhead(0, MIB)
  next.dropZeros()
  await (await next.take()).close()
  t.ok(readFileSync(path).equals(Buffer.alloc(4 * MIB)))
})
