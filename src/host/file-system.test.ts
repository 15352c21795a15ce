import { spawn, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { FileLocked } from '../env/index.ts'
import { lockByPidFile } from './file-lock.ts'
import { nodeFileSystem } from './file-system.ts'
import { temporaryDirectory } from '#support/host.ts'
import { hasMode } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'

const fs = nodeFileSystem()

const openDescriptors = (): number => readdirSync('/proc/self/fd').length

t.test('the error of an open file names it, and keeps its code', async (t) => {
  const path = join(temporaryDirectory(t), 'f')
  writeFileSync(path, 'text')
  const file = await fs.open(path, 'read')
  const bytes = Buffer.from('x')
  for (const change of [() => file.write(bytes, 0), () => file.writeDurably(bytes, 0), () => file.truncate(0)]) {
    const error = (await change().catch((error: unknown) => error)) as NodeJS.ErrnoException
    t.equal(error.message.split(` '${path}'`).length, 2, error.message)
    t.match(error.code, /^E[A-Z]+$/)
  }
  await file.close()
})

t.test('creates, writes, reads, truncates and extends files', async (t) => {
  const dir = temporaryDirectory(t)
  const path = join(dir, 'f')
  const file = await fs.open(path, 'create')
  hasMode(t, path, 0o600)
  await file.write(Buffer.from('hello'), 3)
  await file.writeDurably(Buffer.from('!!'), 8)
  await file.syncData()
  t.same(Buffer.from(await file.read(0, 100)), Buffer.from('\0\0\0hello!!'))
  t.same(Buffer.from(await file.read(4, 2)), Buffer.from('el'))
  t.equal((await file.read(100, 5)).length, 0)
  await file.preallocate(4096)
  t.equal(await file.sizeBytes(), 4096)
  await file.preallocate(10)
  t.equal(await file.sizeBytes(), 4096, 'preallocation never cuts')
  await file.truncate(5)
  await file.truncate(7)
  t.same(Buffer.from(await file.read(0, 100)), Buffer.from('\0\0\0he\0\0'))
  await file.close()
  await file.close()

  await rejects(t, fs.open(path, 'create'), { code: 'EEXIST' })
  await rejects(t, fs.open(join(dir, 'none'), 'edit'), { code: 'ENOENT' })
  const edited = await fs.open(path, 'edit')
  await edited.write(Buffer.from('X'), 0)
  await edited.close()
  t.equal((await fs.readFile(path))[0], 0x58)
  await fs.copy(path, `${path}.copy`)
  t.same(await fs.readFile(`${path}.copy`), await fs.readFile(path))
})

t.test('creates directories with parents and mode 0700, lists them sorted, and ignores missing ones', async (t) => {
  const dir = temporaryDirectory(t)
  await fs.makeDirectory(join(dir, 'a/b'))
  await fs.makeDirectory(join(dir, 'a/b'))
  hasMode(t, join(dir, 'a'), 0o700)
  for (const name of ['z', 'y', 'x']) writeFileSync(join(dir, 'a/b', name), '')
  t.same(await fs.list(join(dir, 'a/b')), ['x', 'y', 'z'])
  t.same(await fs.list(join(dir, 'none')), [])
  t.equal(await fs.exists(join(dir, 'a/b/x')), true)
  await fs.rename(join(dir, 'a/b'), join(dir, 'c'))
  await fs.syncDirectory(dir)
  t.equal(await fs.exists(join(dir, 'a/b/x')), false)
  await fs.remove(join(dir, 'c/x'))
  await fs.remove(join(dir, 'c/x'))
  await fs.removeTree(join(dir, 'c'))
  await fs.removeTree(join(dir, 'c'))
  t.same(await fs.list(dir), ['a'])
})

t.test('leaks no descriptor', { skip: !existsSync('/proc/self/fd') && 'needs /proc' }, async (t) => {
  const dir = temporaryDirectory(t)
  // With the first listening socket libuv opens a descriptor that it keeps for itself.
  await fs.open(join(dir, 'e'), 'create').then((file) => file.close())
  await fs.lock(join(dir, 'e')).then((lock) => lock.release())
  const before = openDescriptors()
  const file = await fs.open(join(dir, 'f'), 'create')
  t.ok(openDescriptors() > before)
  await file.close()
  const lock = await fs.lock(join(dir, 'f'))
  await fs.syncDirectory(dir)
  await fs.copy(join(dir, 'f'), join(dir, 'g'))
  await lock.release()
  t.equal(openDescriptors(), before)
})

for (const [name, lock] of [
  ['lock', (path: string) => fs.lock(path)],
  ['pid file', lockByPidFile],
] as const) {
  t.test(`${name}: one holder per file, until release`, async (t) => {
    const dir = temporaryDirectory(t)
    const path = join(dir, 'f')
    await rejects(t, lock(path), { code: 'ENOENT' })
    writeFileSync(path, '')
    writeFileSync(join(dir, 'g'), '')
    const held = await lock(path)
    await t.rejects(lock(path), FileLocked)
    const other = await lock(join(dir, 'g'))
    await held.release()
    await held.release()
    const again = await lock(path)
    await again.release()
    await other.release()
  })

  t.test(`${name}: a killed process releases its lock`, async (t) => {
    const path = join(temporaryDirectory(t), 'f')
    writeFileSync(path, '')
    const code = `
      import { nodeFileSystem } from "${new URL('file-system.ts', import.meta.url).href}"
      import { lockByPidFile } from "${new URL('file-lock.ts', import.meta.url).href}"
      await ${name === 'lock' ? 'nodeFileSystem().lock' : 'lockByPidFile'}(${JSON.stringify(path)})
      console.log('held')
      process.stdin.resume()`
    const child = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'inherit'] })
    await new Promise((resolve) => child.stdout.once('data', resolve))
    await t.rejects(lock(path), FileLocked)
    const exited = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGKILL')
    await exited
    const held = await lock(path)
    await held.release()
  })
}

t.test('a lock does not keep the process alive', async (t) => {
  const path = join(temporaryDirectory(t), 'f')
  writeFileSync(path, '')
  const code = `
    import { nodeFileSystem } from "${new URL('file-system.ts', import.meta.url).href}"
    await nodeFileSystem().lock(${JSON.stringify(path)})`
  const child = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'ignore', 'inherit'] })
  t.equal(await new Promise((resolve) => child.once('exit', resolve)), 0)
})

const ownMount = ['--mount', 'sh', '-c', 'mount -t tmpfs -o ro tmpfs "$0" && exec "$@"']
const cannotMount = spawnSync('unshare', [...ownMount, tmpdir(), 'true']).status !== 0 && 'needs the right to mount'

t.test('reports a read-only file system as the cause', { skip: cannotMount }, async (t) => {
  const path = temporaryDirectory(t)
  const code = `
    import { nodeFileSystem } from "${new URL('file-system.ts', import.meta.url).href}"
    await nodeFileSystem().makeDirectory('${path}/a/b').catch(({ code }) => console.log(code))`
  const args = [...ownMount, path, process.execPath, '--input-type=module', '-e', code]
  t.equal(spawnSync('unshare', args, { encoding: 'utf8' }).stdout, 'EROFS\n')
})

t.test('a copy is whole, private, and replaces a longer file; a failed one leaves nothing', async (t) => {
  const dir = temporaryDirectory(t)
  const [from, to] = [join(dir, 'from'), join(dir, 'to')]
  for (const size of [3 * 2 ** 20 + 5, 2 ** 20, 1, 0]) {
    const bytes = Buffer.alloc(size, 'seven b')
    writeFileSync(from, bytes)
    await fs.copy(from, to)
    t.ok(bytes.equals(await fs.readFile(to)), `${size} bytes`)
  }
  hasMode(t, to, 0o600)
  await rejects(t, fs.copy(dir, to), { code: 'EISDIR' })
  t.notOk(existsSync(to))
})

if (process.platform === 'linux') {
  t.test('a read leaves the access time alone, whose update could wait for the disk', async (t) => {
    const path = join(temporaryDirectory(t), 'f')
    writeFileSync(path, 'text')
    utimesSync(path, 1, 2)
    const file = await fs.open(path, 'read')
    t.equal(file.readNow(Buffer.alloc(4), 0), 4)
    await file.close()
    t.equal(statSync(path).atimeMs, 1000)
  })

  t.test('opens the file of another user, for which O_NOATIME is refused', async (t) => {
    if (process.geteuid!() === 0) {
      process.seteuid!(65534)
      t.teardown(() => process.seteuid!(0))
    }
    await t.resolves(fs.open('/dev/null', 'read').then((file) => file.close()))
  })
}
