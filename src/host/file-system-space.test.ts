import t from 'tap'
import { type BlockCounts, FileSystemSpace } from './file-system-space.ts'

const MIB = 2 ** 20
const EXT4 = { type: 0xef53, frsize: 4096, blocks: 1_000_000, bfree: 60_000, bavail: 0 }
const VIRTIOFS = { type: 0x65735546, bsize: MIB, frsize: 4096, blocks: 1024, bfree: 512, bavail: 512 }
/** Device 7:300. */
const DEVICE = (1 << 20) | (7 << 8) | 44

function systemWith(counts: BlockCounts, { uid = 0, uidMap = '0 0 4294967295\n', options = 'rw' } = {}) {
  const mounts = `1 0 8:1 / / rw - ext4 /dev/sda1 rw,resuid=9\n2 1 7:300 / /data rw - ext4 /dev/loop300 ${options}\n`
  const space = new FileSystemSpace({
    uid,
    statfs: async () => counts,
    readText: async (path) => (path.endsWith('uid_map') ? uidMap : mounts),
  })
  return { free: async () => (await space.measure('/data', DEVICE)).freeBytes }
}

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

t.test('blocks are counted in frsize, not in bsize, which virtiofs overstates', async (t) => {
  t.equal(await systemWith(VIRTIOFS).free(), 2 * MIB)
})
