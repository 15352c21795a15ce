import { readFileSync, statSync } from 'node:fs'
import { deflateSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { silentLogger } from '../../env/index.ts'
import { nodeFileSystem, nodeDirectories, unsyncedFileSystem } from '../../host/index.ts'
import { diskUse } from './disk-metrics.ts'
import { Disk } from './disk.ts'

const MIB = 2 ** 20
const GIB = 2 ** 30

/** `freeBytes` includes the space of the reserve. */
async function diskOf(t: Test, space: { totalBytes: number; freeBytes: number }) {
  const path = `${t.testdir()}/reserve`
  const sizeOf = (): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0
  const directories = {
    disk: async () => ({
      ...space,
      freeBytes: Math.max(0, space.freeBytes - sizeOf()),
      device: 1,
      fileBytes: sizeOf(),
    }),
  }
  const disk = new Disk(path, { fs: unsyncedFileSystem(nodeFileSystem()), directories, logger: silentLogger })
  await disk.measure()
  return { disk, sizeOf, path }
}

t.test('a large disk that is 99 % full has room', async (t) => {
  const { disk } = await diskOf(t, { totalBytes: 200 * GIB, freeBytes: 2 * GIB })
  await disk.refill(8 * GIB)
  t.equal(disk.neededBytes, 160 * MIB)
  t.equal(disk.headroomBytes, 2 * GIB - 160 * MIB)
  t.notOk(disk.isTight)
})

t.test('the reserve begins with 1 MiB, and follows the data in steps', async (t) => {
  const { disk, sizeOf } = await diskOf(t, { totalBytes: 200 * GIB, freeBytes: 100 * GIB })
  const sizes: number[] = []
  for (const dataMib of [0, 12, 12, 12, 7, 2]) {
    await disk.refill(dataMib * MIB)
    sizes.push(sizeOf() / MIB)
  }
  t.same(sizes, [1, 9, 12, 12, 12, 2])
})

t.test('a file system can neither compress the reserve nor share its blocks', async (t) => {
  const { disk, path } = await diskOf(t, { totalBytes: 200 * GIB, freeBytes: 100 * GIB })
  await Promise.all([disk.refill(0), disk.refill(0)])
  const bytes = readFileSync(path)
  t.ok(deflateSync(bytes).length >= MIB)
  t.equal(new Set(Array.from({ length: 256 }, (_, i) => bytes.toString('hex', i * 4096, i * 4096 + 16))).size, 256)
})

t.test('the reserve is released in pieces, and leaves the margin free when it grows again', async (t) => {
  const space = { totalBytes: 64 * MIB, freeBytes: 40 * MIB }
  const { disk, sizeOf } = await diskOf(t, space)
  for (let i = 0; i < 2; i++) await disk.refill(10 * MIB)
  space.freeBytes = sizeOf()
  await disk.ensureFree(MIB / 4)
  t.equal(sizeOf(), 3.5 * MIB)
  await disk.refill(10 * MIB)
  t.equal(sizeOf(), 3.5 * MIB)
  t.same(
    [await disk.release(10 * MIB), await disk.release(MIB), sizeOf()],
    [true, false, MIB / 2],
    'a start keeps some',
  )
  t.same([await disk.release(MIB / 2), await disk.release(1)], [true, false])
})

t.test('a file system that reports no size is never low, and gets no reserve', async (t) => {
  const { disk, sizeOf } = await diskOf(t, { totalBytes: 0, freeBytes: 0 })
  await disk.refill(GIB)
  t.same([disk.headroomBytes, disk.isTight, sizeOf()], [Infinity, false, 0])
})

t.test('counts each file once, under its kind', async (t) => {
  const files = {
    store: ['store/1.val', 'store.next/CURRENT'],
    log: ['wal/0000000000000000-0000000000000000.wal', 'wal/1.tmp', 'snap/1-1.snap'],
    etcd_database: ['snap/db', 'snap/tmp-db', 'snap/0000000000000001.snap.db'],
    kept: [
      'etcd/snap/db',
      'etcd.2/wal/0000000000000000-0000000000000000.wal',
      'store.damaged/1.val',
      'wal/0000000000000000-0000000000000000.wal.broken',
      'db.unused',
    ],
    reserve: ['reserve', 'wal/reserve.tmp'],
    other: ['keyring'],
  }
  const all = Object.values(files).flatMap((paths) => paths.map((path) => `/m/${path}`))
  const directories = {
    ...nodeDirectories,
    async *files(directory: string) {
      for (const path of all)
        if (path.startsWith(`${directory}/`)) yield { path: path.slice(directory.length + 1), bytes: 1 }
    },
  }
  t.same(
    [...(await diskUse({ memberDir: '/m', walDir: '/m/wal' }, { directories }))],
    Object.entries(files).map(([kind, paths]) => [kind, paths.length]),
  )
})
