import { readdirSync, rmSync, symlinkSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { EMPTY_BYTES } from '../../base/index.ts'
import { type BackendSlice, FileLocked } from '../../env/index.ts'
import { lockInKernel } from '../../host/file-lock.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { BackendLocked, LevelBackend } from './level-backend.ts'
import { ReopeningBackend } from './reopening-backend.ts'

const fs = nodeFileSystem()
const onLinux = { skip: process.platform !== 'linux' && 'needs a lock on a directory' }
const KEY = Buffer.from('k')
const row = (value: number) => [{ bucket: 'meta' as const, key: KEY, value: Uint8Array.of(value) }]
const ALL = ['meta', EMPTY_BYTES, undefined] as const

async function valuesOf(slices: AsyncIterable<BackendSlice>): Promise<number[]> {
  const values: number[] = []
  for await (const slice of slices) values.push(...slice.map(({ value }) => value[0]!))
  return values
}

async function open(syncsMax: number, lock = (path: string) => fs.lock(path)) {
  const path = temporaryDirectory(t)
  const backend = await ReopeningBackend.open(path, { fs: { lock } }, syncsMax)
  await backend.write(row(1))
  const named = (pattern: RegExp): string => readdirSync(path).find((name) => pattern.test(name))!
  /** Syncs, and tells whether a new MANIFEST has begun. LevelDB compacts only after more tables than a test makes. */
  const reopens = async (): Promise<boolean> => {
    const before = named(/^MANIFEST/)
    await backend.sync()
    return named(/^MANIFEST/) !== before
  }
  return { path, backend, reopens, remove: (pattern: RegExp) => rmSync(join(path, named(pattern))) }
}

/** Calls `action` once, while LevelDB is closed. */
function whileClosed(action: () => unknown): void {
  const original = LevelBackend.open.bind(LevelBackend)
  LevelBackend.open = async (...args) => {
    LevelBackend.open = original
    await action()
    return original(...args)
  }
}

t.test('begins a new MANIFEST after so many syncs, but not under a view or a scan', onLinux, async (t) => {
  const { backend, reopens } = await open(2)
  t.same([await reopens(), await reopens(), await reopens()], [false, true, false])
  const view = backend.view()
  t.notOk(await reopens())
  await Promise.all([view.close(), view.close()])
  const scan = backend.scan(...ALL)
  t.notOk(await reopens())
  t.same(await valuesOf(scan), [1])
  t.ok(await reopens())
  await backend.close()
})

t.test('calls during a reopening keep their order, and a deleted log file loses nothing', onLinux, async (t) => {
  const { backend, remove } = await open(1)
  let seen: unknown[] = []
  whileClosed(() => {
    remove(/\.log$/)
    const view = backend.view()
    const written = Promise.all([backend.write(row(3)), backend.write(row(4))])
    seen = [backend.get('meta', KEY)?.[0], written.then(() => valuesOf(view.scan(...ALL)))]
  })
  await backend.write(row(2))
  await backend.sync()
  t.same(await Promise.all(seen), [2, [2]])
  t.equal(backend.get('meta', KEY)?.[0], 4)
  await backend.close()
})

t.test('a close during a reopening leaves the store closed and whole', onLinux, async (t) => {
  const { path, backend } = await open(1)
  const closed = new Promise((resolve) => whileClosed(() => resolve(backend.close())))
  await Promise.all([backend.sync(), closed])
  const next = await LevelBackend.open(path)
  t.equal(next.get('meta', KEY)?.[0], 1)
  await next.close()
})

t.test('a store that has lost a file stays open', onLinux, async (t) => {
  for (const lost of [/^MANIFEST/, /\.ldb$/, /^CURRENT/]) {
    const { backend, reopens, remove } = await open(2)
    await backend.sync()
    remove(lost)
    t.notOk(await reopens())
    t.equal(backend.get('meta', KEY)?.[0], 1)
    await backend.close()
  }
})

t.test('stays open on a file system where other hosts do not see the lock of a directory', onLinux, async (t) => {
  const reopened: string[] = []
  for (const [name, type] of Object.entries({ ext4: 0xef53n, nfs: 0x6969n, fuse: 0x65735546n })) {
    const { path, backend, reopens } = await open(1, (path) => lockInKernel(path, async () => type))
    if (await reopens()) reopened.push(name)
    await t.rejects(fs.lock(path), FileLocked, 'this host is still kept out')
    await backend.close()
  }
  t.same(reopened, ['ext4'])
})

t.test('one meter follows all openings', onLinux, async (t) => {
  const meters: (() => number)[] = []
  const backend = await ReopeningBackend.open(temporaryDirectory(t), { fs, meter: (meter) => meters.push(meter) }, 1)
  await backend.sync()
  t.same(
    meters.map((meter) => meter() > 0),
    [true],
  )
  await backend.close()
})

t.test('others cannot take the store during a reopening, but after a close or a failed opening', onLinux, async (t) => {
  const { path, backend, reopens, remove } = await open(1)
  whileClosed(async () => {
    await t.rejects(fs.lock(path), FileLocked)
    await t.rejects(ReopeningBackend.open(path, { fs }), /another server of this process/)
  })
  t.ok(await reopens())
  await backend.close()
  const other = await fs.lock(path)
  await t.rejects(ReopeningBackend.open(path, { fs }), BackendLocked)
  await other.release()
  remove(/\.ldb$/)
  await t.rejects(ReopeningBackend.open(path, { fs }), /missing/)
  await (await fs.lock(path)).release()
})

/** Opens a store whose next table meets a full disk. */
async function openOnFullDisk(whenFull: (path: string) => void = () => undefined) {
  const path = temporaryDirectory(t)
  const errors: unknown[] = []
  const onDiskFull = async (error: unknown): Promise<void> => {
    errors.push(error)
    whenFull(path)
  }
  const backend = await ReopeningBackend.open(path, { fs, onDiskFull })
  await backend.write(row(1))
  // LevelDB removes the link together with the table that it could not write.
  symlinkSync('/dev/full', join(path, '000005.ldb'))
  return { path, backend, errors }
}

t.test('a sync that meets a full disk is repeated, before the calls that follow it', onLinux, async (t) => {
  const { path, backend, errors } = await openOnFullDisk()
  const [synced, scan, written] = [backend.sync(), backend.scan(...ALL), backend.write(row(2))]
  await Promise.all([synced, written])
  t.match(errors.join(), /^[^,]*000005.ldb: No space left on device$/)
  t.same(await valuesOf(scan), [1])
  await backend.close()
  const next = await LevelBackend.open(path)
  t.equal(next.get('meta', KEY)?.[0], 2)
  await next.close()
})

t.test('a slow listing of the needed files does not prevent that repetition', onLinux, async (t) => {
  const { backend } = await openOnFullDisk()
  t.capture(LevelBackend.prototype, 'neededFiles', () => sleep(300, []))
  await t.resolves(Promise.all([backend.neededFiles(), backend.sync()]))
  await backend.close()
})

t.test('a crash during that repetition loses no row', onLinux, async (t) => {
  const { path, backend } = await openOnFullDisk()
  whileClosed(() => Promise.reject(new Error('killed')))
  await t.rejects(backend.sync(), /killed/)
  await t.rejects(backend.write(row(2)))
  await backend.close()
  const next = await LevelBackend.open(path)
  t.equal(next.get('meta', KEY)?.[0], 1)
  await next.close()
})

t.test('a full disk is final if the reopening would lose rows, or break a scan', onLinux, async (t) => {
  const emptied = await openOnFullDisk((path) => truncateSync(join(path, '000003.log')))
  const scanned = await openOnFullDisk()
  const scan = scanned.backend.scan(...ALL)
  for (const { backend } of [emptied, scanned]) {
    await t.rejects(backend.sync(), /No space left/)
    await t.rejects(backend.write(row(2)))
  }
  t.same(await valuesOf(scan), [1])
  for (const { backend } of [emptied, scanned]) await backend.close()
})

t.test('a full disk ends the views, which never seem complete, and the store goes on', onLinux, async (t) => {
  const { path, backend, errors } = await openOnFullDisk()
  const leases = Array.from({ length: 3000 }, (_, i) => ({
    ...row(0)[0]!,
    bucket: 'lease' as const,
    key: Buffer.from(`${i}`),
  }))
  await backend.write(leases)
  const [idle, paused, busy] = [backend.view(), backend.view(), backend.view()]
  const slices = paused.scan('lease', EMPTY_BYTES, undefined, 1)[Symbol.asyncIterator]()
  await slices.next()
  const readForever = async (): Promise<void> => {
    for (;;) {
      const { length } = await valuesOf(busy.scan('lease', EMPTY_BYTES, undefined))
      if (length !== leases.length) throw new Error(`only ${length} rows`)
    }
  }
  const interrupted = t.rejects(readForever(), /a full disk has interrupted/)
  await backend.sync().finally(() => errors.length === 0 && busy.close())
  await interrupted
  t.equal(errors.length, 1)
  await t.rejects(valuesOf({ [Symbol.asyncIterator]: () => slices }), /a full disk has interrupted/)
  await t.rejects(valuesOf(idle.scan(...ALL)), /a full disk has interrupted/)
  await backend.write(row(2))
  const later = backend.view()
  t.same(await valuesOf(later.scan(...ALL)), [2])
  for (const view of [idle, paused, busy, later]) await view.close()
  await backend.close()
  const next = await LevelBackend.open(path)
  t.equal((await valuesOf(next.scan('lease', EMPTY_BYTES, undefined))).length, leases.length)
  await next.close()
})
