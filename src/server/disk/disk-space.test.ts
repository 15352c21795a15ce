// Writes that find the disk full.

import { renameSync, statSync } from 'node:fs'
import t, { type Test } from 'tap'
import { SerialQueue } from '../../base/index.ts'
import { type Backend, type Clock, type FileSystem, RESERVE_FILE, silentLogger } from '../../env/index.ts'
import { nodeDirectories, nodeFileSystem, unsyncedFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { matches, rejects } from '#support/match.ts'
import { NoRoomForCopy } from '../../storage/index.ts'
import { DiskSpace } from './disk-space.ts'
import { changedOf, plant } from '#support/storage/foreign-files.ts'
import { lacks } from '#support/host/platform.ts'

const MIB = 2 ** 20
const QUOTA = 'Unknown system error -122'

/** A disk with a reserve, on which `rename` fails with the code that `failure` returns for the size of the reserve. */
async function spaceWith(t: Test, failure: (reserveBytes: number) => string | undefined) {
  const memberDir = temporaryDirectory(t)
  const reserveBytes = (): number => statSync(`${memberDir}/${RESERVE_FILE}`, { throwIfNoEntry: false })?.size ?? 0
  const rename = async (): Promise<void> => {
    const code = failure(reserveBytes())
    if (code !== undefined) throw Object.assign(new Error(code), { code, errno: code === QUOTA ? -122 : -1 })
  }
  const fs = Object.assign(Object.create(unsyncedFileSystem(nodeFileSystem())) as FileSystem, { rename })
  const free = { bytes: 40 * MIB }
  const disk = async () => ({ totalBytes: 64 * MIB, freeBytes: free.bytes, device: 1, fileBytes: reserveBytes() })
  const space = new DiskSpace(
    { memberDir, walDir: `${memberDir}/wal`, encryptionKeys: '' },
    { fs, directories: { disk, hold: async () => undefined }, logger: silentLogger },
  )
  await space.open()
  await space.refill(0)
  t.equal(reserveBytes(), MIB)
  return { space, free, reserveBytes, rename: () => space.fs.rename('old', 'new') }
}

t.test('a write is repeated with space from the reserve', async (t) => {
  const { rename, reserveBytes } = await spaceWith(t, (bytes) => (bytes === MIB ? 'ENOSPC' : undefined))
  await rename()
  t.ok(reserveBytes() < MIB)
})

t.test("the copy of LevelDB's tables gets space from the reserve", async (t) => {
  const { space, reserveBytes } = await spaceWith(t, () => undefined)
  const opening = space.openCatalogue(async () => {
    if (reserveBytes() > MIB / 2) throw new NoRoomForCopy('store', MIB / 2, new Error('ENOSPC'))
    return {} as Backend
  })
  await t.resolves(opening)
})

t.test('the error says so when the whole reserve does not suffice, and keeps its code', async (t) => {
  const { rename, reserveBytes } = await spaceWith(t, () => 'ENOSPC')
  await rejects(t, rename(), {
    code: 'ENOSPC',
    message: /^ENOSPC: new needs 16384 bytes, .* are free, and the reserve does not suffice: enlarge the disk /,
  })
  t.equal(reserveBytes(), 0)
})

t.test('other errors, and writes after the close, leave the reserve alone', async (t) => {
  let code = 'EIO'
  const { space, rename, reserveBytes } = await spaceWith(t, () => code)
  await rejects(t, rename(), { code, message: new RegExp(`^${code}$`) })
  await space.close()
  code = 'ENOSPC'
  await rejects(t, rename(), { code, message: new RegExp(`^${code}$`) })
  t.equal(reserveBytes(), MIB)
})

t.test("a refresh of etcd's database leaves the space that the reserve still lacks", async (t) => {
  const { space } = await spaceWith(t, () => undefined)
  const kept = (): number => space.keptFreeBytes('etcdDatabase', space.data.path)
  t.equal(kept(), 256_000_000)
  space.reserveTombstones(MIB)
  t.equal(kept(), 256_000_000 + 2 * MIB)
  await space.refill(0)
  t.equal(kept(), 256_000_000)
})

t.test('a quota that the free space does not show leaves no room, until the reserve finds some', async (t) => {
  const { space, rename, reserveBytes } = await spaceWith(t, (bytes) => (bytes === MIB ? QUOTA : undefined))
  await rename()
  await space.measure()
  t.ok(space.roomBytes(0) < 0)
  await space.refill(0)
  t.ok(reserveBytes() < MIB, 'the released space stays free for its write')
  for (let i = 0; i < 10; i++) await space.refill(0)
  t.same([space.data.freeBytes, reserveBytes()], [40 * MIB, MIB])
})

t.test('a store that meets a quota while it opens gets the reserve', async (t) => {
  for (const words of ['Disk quota exceeded', 'Disc quota exceeded', 'Quota exceeded']) {
    const { space, reserveBytes } = await spaceWith(t, () => undefined)
    const open = () => Promise.reject(new Error(reserveBytes() === MIB ? `IO error: 1.log: ${words}` : 'got further'))
    await rejects(t, space.openCatalogue(open), { message: 'got further' })
  }
})

const AT_ONCE = { after: (_: number, done: () => void) => done() } as unknown as Clock

t.test('a sync of the store waits for a program that is about to fill the disk', async (t) => {
  /** Returns the free MiB after each wait, beside a program that takes `stepMib` in each period. */
  const waits = async (stepMib: (period: number) => number, ownMib = 0): Promise<number[]> => {
    const { space, free } = await spaceWith(t, () => undefined)
    const seen: number[] = []
    const take = (): void => {
      free.bytes = Math.max(MIB, free.bytes - stepMib(seen.length) * MIB)
      space.data.noteWritten(ownMib * MIB)
    }
    const after = (_: number, done: () => void): void => {
      take()
      seen.push(free.bytes / MIB)
      done()
    }
    take()
    t.equal(await space.isContested({ after } as unknown as Clock), false)
    return seen
  }
  t.same(await waits(() => 10), [20, 10, 1, 1], 'until it has stopped')
  t.same(await waits(() => 2), [], 'not for a slow one')
  t.same(await waits(() => 10, 10), [], 'not for its own writes')
  t.equal((await waits((period) => 4 * 0.9 ** (period + 1))).length, 17, 'for a limited time')
})

t.test('space is contested only if another program takes the last of it', async (t) => {
  const { space, free } = await spaceWith(t, () => undefined)
  const isContested = async (before: number, later: number, ownBytes = 0): Promise<boolean> => {
    free.bytes = before
    // The disk has been this full for a while.
    await space.isContested(AT_ONCE)
    const after = (_: number, done: () => void): void => {
      free.bytes = later
      space.data.noteWritten(ownBytes)
      done()
    }
    return space.isContested({ after } as unknown as Clock)
  }
  t.equal(await isContested(MIB / 4, 0), true)
  t.equal(await isContested(MIB / 4, MIB / 4), false)
  t.equal(await isContested(MIB / 4, 0, MIB / 4), false, 'its own writes')
  t.equal(await isContested(MIB, 0), false, 'no wait while the margin is free')
})

t.test('a disk that was filled only once is not contested', async (t) => {
  const { space, free, reserveBytes } = await spaceWith(t, () => undefined)
  Object.defineProperty(free, 'bytes', { get: () => MIB - reserveBytes() })
  t.equal(await space.isContested(AT_ONCE), false)
})

t.test("on a tight disk, a sync does not leave LevelDB's log without a block", async (t) => {
  const { space, free } = await spaceWith(t, () => undefined)
  const calls: string[] = []
  const level = { sync: async () => calls.push('sync'), write: async () => calls.push('write') }
  const catalogue = await space.openCatalogue(async () => level as unknown as Backend)
  await catalogue.sync()
  free.bytes = MIB
  await catalogue.sync()
  t.same(calls, ['sync', 'sync', 'write'])
})

t.test('calls that wait for a failed sync of LevelDB do not keep it from the reserve', async (t) => {
  const { space, reserveBytes } = await spaceWith(t, () => undefined)
  const queue = new SerialQueue()
  const catalogue = await space.openCatalogue(async (onDiskFull) => {
    const sync = () => queue.run(() => onDiskFull(new Error('ENOSPC')))
    return { sync, write: () => queue.idle(), reclaim: () => queue.idle() } as unknown as Backend
  })
  await Promise.all([catalogue.sync(), catalogue.reclaim(), catalogue.write([]), catalogue.sync()])
  t.ok(reserveBytes() < MIB)
})

t.test('writes go on while LevelDB rewrites its tables', async (t) => {
  const { space } = await spaceWith(t, () => undefined)
  let fail: (error: Error) => void
  const level = {
    reclaim: () => new Promise((_, reject) => (fail = reject)),
    write: async () => fail(new Error('EIO')),
  }
  const catalogue = await space.openCatalogue(async () => level as unknown as Backend)
  await Promise.all([rejects(t, catalogue.reclaim(), /EIO/), catalogue.write([])])
})

t.test('a stalled disk holds three threads at most, and the log gets the first free one', async (t) => {
  const started: string[] = []
  const ends = new Map<string, (outcome?: Promise<void>) => void>()
  const hang = (name: string) => () =>
    new Promise<void>((resolve) => {
      started.push(name)
      ends.set(name, resolve)
    })
  const done = async (): Promise<void> => undefined
  const open = async (path: string) => ({ writeDurably: hang(path), syncData: hang(path), close: done })
  const fs = { open, exists: async () => true, syncDirectory: done } as unknown as FileSystem
  const disk = async () => ({ totalBytes: 64 * MIB, freeBytes: 40 * MIB, device: 1, fileBytes: 0 })
  const space = new DiskSpace(
    { memberDir: '', walDir: '/wal', encryptionKeys: '' },
    { fs, directories: { disk, hold: async () => undefined }, logger: silentLogger },
  )
  await space.open()
  const catalogue = await space.openCatalogue(async () => ({ sync: hang('catalogue') }) as unknown as Backend)
  const files = await Promise.all(['/values', '/wal/zeros', '/wal/log'].map((path) => space.fs.open(path, 'edit')))
  const startedBy = async (_: unknown): Promise<string[]> => {
    await new Promise(setImmediate)
    return started.splice(0)
  }
  const failure = catalogue.sync().catch((error: unknown) => error)
  t.same(await startedBy(failure), ['catalogue'])
  t.same(await startedBy(space.refill(0)), [`/${RESERVE_FILE}`])
  t.same(await startedBy(files.map((file) => file.syncData())), ['/wal/zeros'])
  await t.resolves(space.fs.open('/values', 'read'))
  ends.get('catalogue')!(Promise.reject(new Error('EIO')))
  t.same(await startedBy(failure), ['/wal/log'])
  matches(t, await failure, { message: 'EIO' })
  ends.get('/wal/log')!()
  t.same(await startedBy(undefined), ['/values'])
})

for (const swapped of ['member', 'member/snap', 'log']) {
  t.test(`nothing changes by path while ${swapped} is another directory`, { skip: lacks.directoryMoves }, async (t) => {
    const [root, plain] = [temporaryDirectory(t), nodeFileSystem()]
    const [memberDir, walDir, directory] = [`${root}/member`, `${root}/log`, `${root}/${swapped}`]
    const [db, other] = [`${directory}/db`, `${directory}/other`]
    for (const path of [`${memberDir}/snap`, walDir]) await plain.makeDirectory(path)
    const parts = { fs: plain, directories: nodeDirectories, logger: silentLogger }
    const space = new DiskSpace({ memberDir, walDir, encryptionKeys: '' }, parts)
    const { fs } = space
    await space.hold([memberDir, `${memberDir}/snap`, walDir])
    const catalogue = await space.openCatalogue(async () => ({}) as unknown as Backend)
    renameSync(directory, `${root}/old`)
    await plant(plain, [db, `${memberDir}/store/CURRENT`])
    const changes = [
      ...[() => fs.open(db, 'edit'), () => fs.open(other, 'create'), () => fs.makeDirectory(other)],
      ...[() => fs.rename(db, other), () => fs.copy(db, other)],
      ...[() => catalogue.write([]), () => catalogue.sync(), () => catalogue.reclaim()],
    ]
    for (const change of changes) await rejects(t, change(), /was moved or replaced/)
    await fs.remove(db)
    await fs.removeTree(directory)
    fs.touchNow(other)
    t.same([await changedOf(plain, [db]), await plain.exists(other)], [[], false])
    await plain.removeTree(directory)
    renameSync(`${root}/old`, directory)
    await t.resolves(fs.makeDirectory(other), 'until its own is back')
    await space.close()
  })
}
