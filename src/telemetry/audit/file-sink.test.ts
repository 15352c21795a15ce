import { chmodSync, chownSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { hasMode, lacks } from '#support/host/platform.ts'
import { FileSink } from './file-sink.ts'

const ROTATION = { maxSizeBytes: 10, maxAgeDays: 0, maxBackups: 1, localTime: false, compress: false }
const LINE = [Buffer.from('aaaaaaaa\n')]

t.test('the next file keeps mode and group, also after a move by another program', { skip: lacks.modes }, async (t) => {
  const path = join(temporaryDirectory(t), 'audit.log')
  const sink = new FileSink(path, ROTATION, new HandClock())
  await sink.write(LINE)
  hasMode(t, path, 0o600)
  chmodSync(path, 0o640)
  if (process.getuid!() === 0) chownSync(path, 0, 4343)
  const { gid } = statSync(path)
  for (const isMoved of [false, true]) {
    if (isMoved) renameSync(path, `${path}.1`)
    await sink.write(LINE)
    hasMode(t, path, 0o640)
    t.same([statSync(path).size, statSync(path).gid], [LINE[0]!.length, gid])
  }
  await sink.close()
})

t.test('prunes old files at the start', async (t) => {
  const directory = temporaryDirectory(t)
  const names = [1, 2].map((hour) => `audit-2026-01-02T0${hour}-00-00.000.log`)
  for (const name of names) writeFileSync(join(directory, name), '')
  const sink = new FileSink(join(directory, 'audit.log'), ROTATION, new HandClock())
  await sink.open()
  await sink.close()
  t.same(readdirSync(directory).sort(), [names[1], 'audit.log'])
})
