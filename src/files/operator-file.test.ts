// Runs: quick, own process
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { throws } from '#support/match.ts'
import { fileStamp, readOperatorFile, readOperatorFileSync } from './operator-file.ts'

/** Runs `change` just before the next call of a function of Node.js. */
function before(t: Test, module: object, name: string, change: () => void): void {
  const real = Reflect.get(module, name) as (...args: unknown[]) => unknown
  const set = (value: typeof real): void => {
    Reflect.set(module, name, value)
    syncBuiltinESMExports()
  }
  set((...args) => {
    set(real)
    change()
    return real(...args)
  })
  t.teardown(() => set(real))
}

for (const [read, module, name] of [
  [readOperatorFile, fs.promises, 'open'],
  [readOperatorFileSync, fs, 'openSync'],
] as const) {
  t.test(`${read.name} reads a file whole that is replaced before it is open`, async (t) => {
    const path = join(temporaryDirectory(t), 'file')
    fs.writeFileSync(path, 'old')
    fs.writeFileSync(`${path}.new`, 'a longer version')
    before(t, module, name, () => fs.renameSync(`${path}.new`, path))
    t.equal(String(await read(path)), 'a longer version')
  })
}

t.test('a file that grows while it is open is read to its end, within the limit', async (t) => {
  const path = join(temporaryDirectory(t), 'file')
  fs.writeFileSync(path, 'old')
  const read = (bytesMax: number): string => {
    before(t, fs, 'readSync', () => fs.appendFileSync(path, ' and more'))
    return String(readOperatorFileSync(path, bytesMax))
  }
  t.equal(read(12), 'old and more')
  throws(t, () => read(20), { code: 'EFBIG' })
})

t.test('the stamp changes with a copy that keeps the size and the time of a file', async (t) => {
  const path = join(temporaryDirectory(t), 'file')
  const copy = (text: string): number => {
    fs.writeFileSync(path, text)
    fs.utimesSync(path, 1, 1)
    return fs.statSync(path).ctimeMs
  }
  const copiedMs = copy('old')
  const stamp = fileStamp(path)
  // The clock of a file system may be coarse.
  await until(() => copy('new') !== copiedMs)
  t.not(fileStamp(path), stamp)
})
