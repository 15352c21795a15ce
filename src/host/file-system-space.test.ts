import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.js'
import { type BlockCounts, FileSystemSpace } from './file-system-space.js'

const MIB = 2 ** 20
const EXT4 = { type: 0xef53, bsize: 4096, blocks: 1_000_000, bfree: 60_000, bavail: 0 }
const LARGE = { type: 0x65735546, bsize: MIB, blocks: 1024, bfree: 512, bavail: 512 }
/** Device 7:300. */
const DEVICE = (1 << 20) | (7 << 8) | 44

function systemWith(counts: BlockCounts, { uid = 0, uidMap = '0 0 4294967295\n', options = 'rw', df = '' } = {}) {
  const calls = { df: 0 }
  const mounts = `1 0 8:1 / / rw - ext4 /dev/sda1 rw,resuid=9\n2 1 7:300 / /data rw - ext4 /dev/loop300 ${options}\n`
  const space = new FileSystemSpace({
    uid,
    statfs: async () => counts,
    readText: async (path) => (path.endsWith('uid_map') ? uidMap : mounts),
    df: async () => {
      calls.df++
      if (df === '') throw new Error('ENOENT')
      return df
    },
  })
  return { calls, free: async () => (await space.measure('/data', DEVICE)).freeBytes }
}

const dfOf = (kib: number): string =>
  `Filesystem 1024-blocks Used Available Capacity Mounted on\nmy disk 2 ${kib} 10 20 50% /data\n`

t.test('the blocks that ext4 keeps are free for their owner alone', async (t) => {
  const kept = (60_000 - 4096) * 4096
  t.equal(await systemWith(EXT4).free(), kept)
  t.equal(await systemWith(EXT4, { uid: 1000 }).free(), 0)
  t.equal(await systemWith(EXT4, { uidMap: '0 100000 65536\n' }).free(), 0, 'root of a user namespace')
  t.equal(await systemWith(EXT4, { options: 'rw,resuid=1000' }).free(), 0)
  t.equal(await systemWith(EXT4, { options: 'rw,resuid=1000', uid: 1000 }).free(), kept)
  t.equal(await systemWith({ ...EXT4, bfree: 4000 }).free(), 0, 'ext4 keeps some for itself')
  t.equal(await systemWith({ ...EXT4, type: 0x9123683e }).free(), 0, 'btrfs')
})

t.test('large blocks are checked with df, once', async (t) => {
  const virtiofs = systemWith(LARGE, { df: dfOf(4096) })
  t.same([await virtiofs.free(), await virtiofs.free(), virtiofs.calls.df], [2 * MIB, 2 * MIB, 1])
  t.equal(await systemWith(LARGE, { df: dfOf(1024 * 1024 - 100) }).free(), 512 * MIB, 'blocks that are large')
  t.equal(await systemWith(LARGE).free(), 2 * MIB, 'virtiofs without df')
  t.equal(await systemWith({ ...LARGE, type: 0x6969 }).free(), 512 * MIB, 'NFS without df')
})

t.test('any output of df gives a size above 0 and within that of statfs', async (t) => {
  for (const seed of seedsToRun(200)) {
    const random = seededRandom(seed)
    const df = [...dfOf(4096)].map((letter) => (random.chance(5) ? random.pick([...' 09%-\n']) : letter)).join('')
    const free = await systemWith(LARGE, { df }).free()
    if (!(free > 0 && free <= 512 * MIB)) t.fail(`seed ${seed}: ${free}`)
  }
})
