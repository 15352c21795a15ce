import {
  chmodSync,
  chownSync,
  existsSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { RotatingFile, type RotationOptions } from './rotating-file.ts'
import { temporaryDirectory } from '#support/host.ts'
import { hasMode, lacks } from '#support/host/platform.ts'
import { containing, matches } from '#support/match.ts'

const options = (changes: Partial<RotationOptions> = {}): RotationOptions => ({
  maxSizeBytes: 10,
  maxAgeDays: 0,
  maxBackups: 0,
  localTime: false,
  compress: false,
  ...changes,
})

const START = Date.UTC(2026, 0, 2, 3, 4, 5, 6)

const open = (changes: Partial<RotationOptions> = {}, before?: string) => {
  const directory = temporaryDirectory(t)
  const path = join(directory, 'etcd.log')
  if (before !== undefined) writeFileSync(path, before)
  let nowMs = START
  const file = new RotatingFile(path, options(changes), t.error, () => nowMs)
  const advance = (byMs: number): void => {
    nowMs += byMs
  }
  return { directory, path, file, advance, names: () => readdirSync(directory).sort() }
}

t.test('renames the file when the next line would exceed the size', async (t) => {
  const { directory, path, file, names } = open()
  file.write('12345\n')
  file.write('678\n')
  t.same(names(), ['etcd.log'])
  file.write('x\n')
  await file.close()
  t.same(names(), ['etcd-2026-01-02T03-04-05.006.log', 'etcd.log'])
  t.equal(readFileSync(join(directory, names()[0]!), 'utf8'), '12345\n678\n')
  t.equal(readFileSync(path, 'utf8'), 'x\n')
})

t.test('continues an existing file, and writes a long line to a file of its own', async (t) => {
  const { path, file, names } = open({}, 'old line\n')
  file.write('new\n')
  t.equal(names().length, 2)
  file.write('far longer than ten bytes\n')
  await file.close()
  t.equal(readFileSync(path, 'utf8'), 'far longer than ten bytes\n')
})

t.test('two rotations within a millisecond keep both files', async (t) => {
  const { file, names } = open()
  for (const line of ['aaaaaaaa\n', 'bbbbbbbb\n', 'cccccccc\n']) file.write(line)
  await file.close()
  t.equal(names().length, 3)
})

t.test('keeps the configured number of renamed files, newest first', async (t) => {
  const { file, names, advance } = open({ maxBackups: 2 })
  for (let i = 0; i < 5; i++) {
    file.write(`line ${i}...\n`)
    advance(1000)
  }
  await file.close()
  t.same(names(), ['etcd-2026-01-02T03-04-08.006.log', 'etcd-2026-01-02T03-04-09.006.log', 'etcd.log'])
})

t.test('deletes old files, but only its own', async (t) => {
  const { directory, file, names, advance } = open({ maxAgeDays: 1 })
  for (const foreign of [
    'etcd-2000-01-01.log',
    'other-2000-01-01T00-00-00.000.log',
    'etcd-2000-01-01T00-00-00.000.txt',
  ]) {
    writeFileSync(join(directory, foreign), '')
  }
  file.write('aaaaaaaa\n')
  file.write('bbbbbbbb\n')
  advance(25 * 3600 * 1000)
  file.write('cccccccc\n')
  await file.close()
  t.same(names(), [
    'etcd-2000-01-01.log',
    'etcd-2000-01-01T00-00-00.000.txt',
    'etcd-2026-01-03T04-04-05.006.log',
    'etcd.log',
    'other-2000-01-01T00-00-00.000.log',
  ])
})

t.test('compresses renamed files', async (t) => {
  const { directory, file, names } = open({ compress: true })
  file.write('aaaaaaaa\n')
  file.write('bbbbbbbb\n')
  await file.close()
  t.same(names(), ['etcd-2026-01-02T03-04-05.006.log.gz', 'etcd.log'])
  t.equal(gunzipSync(readFileSync(join(directory, names()[0]!))).toString(), 'aaaaaaaa\n')
})

t.test('new and compressed files keep the mode', async (t) => {
  const { directory, path, file, names } = open({ compress: true }, 'aaaaaaaa\n')
  chmodSync(path, 0o664)
  for (const line of ['bbbbbbbb\n', 'cccccccc\n']) file.write(line)
  await file.close()
  t.equal(names().length, 3)
  for (const name of names()) hasMode(t, join(directory, name), 0o664)
})

t.test('they keep owner and group too', { skip: process.getuid?.() !== 0 && 'needs root' }, async (t) => {
  const { directory, path, file, names } = open({ compress: true }, 'aaaaaaaa\n')
  chownSync(path, 4242, 4343)
  file.write('bbbbbbbb\n')
  await file.close()
  const owner = { uid: 4242, gid: 4343 }
  matches(
    t,
    names().map((name) => statSync(join(directory, name))),
    [owner, owner],
  )
})

t.test('prunes and compresses at the start, and counts a half-compressed file once', async (t) => {
  const directory = temporaryDirectory(t)
  const nameAt = (hour: number): string => `etcd-2026-01-02T0${hour}-00-00.000.log`
  for (const name of [nameAt(0), nameAt(1), nameAt(2), `${nameAt(2)}.gz`]) writeFileSync(join(directory, name), 'x')
  await new RotatingFile(join(directory, 'etcd.log'), options({ maxBackups: 2, compress: true }), t.error).close()
  t.same(readdirSync(directory).sort(), [`${nameAt(1)}.gz`, `${nameAt(2)}.gz`, 'etcd.log'])
})

t.test('does not hold a whole file in memory to compress it', async (t) => {
  const directory = temporaryDirectory(t)
  const [old, sizeBytes] = [join(directory, 'etcd-2026-01-02T00-00-00.000.log'), 128 * 1024 * 1024]
  writeFileSync(old, '')
  truncateSync(old, sizeBytes)
  const before = process.resourceUsage().maxRSS
  await new RotatingFile(join(directory, 'etcd.log'), options({ compress: true }), t.error).close()
  const grownBytes = 1024 * (process.resourceUsage().maxRSS - before)
  t.ok(grownBytes < (3 * sizeBytes) / 4, `${grownBytes} bytes more`)
  const packed = readFileSync(`${old}.gz`)
  t.equal(packed.readUint32LE(packed.length - 4), sizeBytes, 'gzip ends with the size of its input')
})

t.test('the next rotation creates a manually deleted file again', { skip: lacks.unlink }, async (t) => {
  const { path, file, names } = open()
  file.write('1234567\n')
  rmSync(path)
  file.write('89\n')
  await file.close()
  t.same(names(), ['etcd.log'])
  t.equal(readFileSync(path, 'utf8'), '89\n')
})

t.test('a full disk loses lines, but causes no error', { skip: !existsSync('/dev/full') }, async (t) => {
  const full = new RotatingFile('/dev/full', options(), t.error)
  full.write('lost\n')
  full.write('lost too\n')
  t.equal(full.droppedLines, 2)
  await full.close()

  const { directory, file, names } = open()
  file.write('1234567\n')
  renameSync(directory, `${directory}-away`)
  file.write('not renamed\n')
  renameSync(`${directory}-away`, directory)
  file.write('renamed\n')
  await file.close()
  t.equal(names().length, 2)
  t.equal(readFileSync(join(directory, names()[0]!), 'utf8'), '1234567\nnot renamed\n')
})

t.test('a file that cannot be created is reported once, and takes lines as soon as it can be', async (t) => {
  const obstacle = join(temporaryDirectory(t), 'logs')
  writeFileSync(obstacle, '')
  const errors: Error[] = []
  const file = new RotatingFile(join(obstacle, 'etcd.log'), options(), (error) => errors.push(error))
  file.write('lost\n')
  rmSync(obstacle)
  file.write('kept\n')
  await file.close()
  file.write('late\n')
  matches(t, errors, [{ message: containing(obstacle) }])
  t.equal(readFileSync(join(obstacle, 'etcd.log'), 'utf8'), 'kept\n')
  t.equal(file.droppedLines, 2)
})
