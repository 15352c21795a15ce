import { execFile, spawn } from 'node:child_process'
import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { lockFile } from './file-lock.js'
import { deviceOf, hasWriteLock } from './kernel-locks.js'
import { temporaryDirectory } from '#support/host.js'

const TABLE = `1: POSIX  ADVISORY  WRITE 4089 fe:00:10970805 0 EOF
2: OFDLCK ADVISORY  WRITE -1 fe:00:77 0 EOF
3: FLOCK  ADVISORY  READ  29096 fe:00:78 0 EOF
3: -> FLOCK  ADVISORY  WRITE 29097 fe:00:78 0 EOF
4: FLOCK  ADVISORY  WRITE 29096 103:10000a:79 0 EOF
`

t.test('finds a write lock by device and inode; ignores shared locks and waiting processes', async (t) => {
  const disk = 'fe:00'
  t.equal(hasWriteLock(TABLE, disk, 77n), true)
  t.equal(hasWriteLock(TABLE, disk, 7n), false)
  t.equal(hasWriteLock(TABLE, 'fe:01', 77n), false)
  t.equal(hasWriteLock(TABLE, disk, 78n), false)
  t.equal(hasWriteLock(TABLE, '103:a', 79n), false, 'another minor')
  t.equal(hasWriteLock(TABLE, '103:10000a', 79n), true)
  t.equal(hasWriteLock(TABLE, undefined, 79n), true, 'an unknown device may be any')
  t.equal(hasWriteLock(TABLE, undefined, 78n), false)
  t.equal(hasWriteLock('', disk, 77n), false)
})

t.test('the device is that of the mount, not of the subvolume', async (t) => {
  const mounts = `28 1 254:0 / / rw,relatime - ext4 /dev/vda rw
61 28 0:45 /@data /data rw,relatime shared:1 - btrfs /dev/vdb rw,subvol=/@data
62 28 259:1048586 / /mnt rw - xfs /dev/nvme0n1p1 rw
`
  const cases = { 28: 'fe:00', 61: '00:2d', 62: '103:10000a', 6: undefined }
  for (const [id, device] of Object.entries(cases)) {
    t.equal(deviceOf(`pos:\t0\nflags:\t0100000\nmnt_id:\t${id}\nino:\t611\n`, mounts), device)
  }
  t.equal(deviceOf('', mounts), undefined)
})

const missingFlock = await promisify(execFile)('flock', ['--version']).then(
  () => process.platform !== 'linux' && 'only Linux lists locks',
  () => 'flock is missing (apt-get install util-linux)',
)

t.test('detects a file locked by another program', { skip: missingFlock }, async (t) => {
  const directory = temporaryDirectory(t)
  const path = join(directory, 'db')
  writeFileSync(path, '')
  t.ok(statSync(path).ino > 0)
  const holder = spawn('flock', [path, 'sh', '-c', 'echo held; read line'], { stdio: ['pipe', 'pipe', 'inherit'] })
  await new Promise((resolve) => holder.stdout.once('data', resolve))
  await t.rejects(lockFile(path), { name: 'FileLocked' })
  holder.stdin.end()
  await new Promise((resolve) => holder.once('exit', resolve))
  const lock = await lockFile(path)
  await lock.release()
})
