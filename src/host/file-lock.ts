// Whole-file locks that end with the process, however it ends.
//
// Linux: the kernel's locks, which etcd takes too, so that each keeps the other out. Releases up to 0.3.0, and a process
// without the binding, hold only a listening abstract Unix socket whose name has the device and inode of the file, so
// that is taken as well. Elsewhere: a file `<path>.lock` that names the process (pid-lock.ts).
//
// On SMB both kinds of the kernel's locks are ranges of bytes, and mandatory (flock(2), "CIFS details"): no other
// descriptor could use the file, not even one of the holder. So there the lock covers only a byte that nobody uses.

import { close, open } from 'node:fs'
import { access, constants, stat, statfs } from 'node:fs/promises'
import { createServer } from 'node:net'
import { promisify } from 'node:util'
import { FileLocked, type FileLock } from '../env/index.js'
import { lockFarByte, lockOpenFile } from './libc.js'
import { takePidLock } from './pid-lock.js'

type Release = () => Promise<void>

/** Types of file system that Linux reports for SMB 1, and for later versions. */
const SMB_TYPES = [0xff534d42n, 0xfe534d42n]
/** Types that several hosts may share, while Linux keeps the lock of a directory to itself: also NFS, FUSE and 9P. */
const SHARED_TYPES = [...SMB_TYPES, 0x6969n, 0x65735546n, 0x01021997n]

/**
 * Locks a file.
 * @throws FileLocked when it is held; any other error (no such file) unchanged.
 */
export const lockFile = (path: string): Promise<FileLock> =>
  hasAbstractSockets ? lockInKernel(path) : lockByPidFile(path)

/** libuv supports names that start with a zero byte since 1.46; earlier versions pass an empty name. */
const hasAbstractSockets = ((): boolean => {
  const [major = 0, minor = 0] = (process.versions.uv ?? '').split('.').map(Number)
  return process.platform === 'linux' && (major > 1 || (major === 1 && minor >= 46))
})()

const typeOfFileSystem = (path: string): Promise<bigint> =>
  statfs(path, { bigint: true }).then(
    ({ type }) => BigInt.asUintN(32, type),
    () => 0n,
  )

/** Exported for its test, which passes `typeOf`. */
export async function lockInKernel(path: string, typeOf = typeOfFileSystem): Promise<FileLock> {
  const type = await typeOf(path)
  const isSmb = SMB_TYPES.includes(type)
  const missesOtherHosts = SHARED_TYPES.includes(type) && (await stat(path)).isDirectory()
  const isWritable =
    isSmb &&
    (await access(path, constants.W_OK).then(
      () => true,
      () => false,
    ))
  // A plain descriptor: Node.js closes a `FileHandle` that nobody refers to, which would end the lock.
  const fd = await promisify(open)(path, isWritable ? 'r+' : 'r')
  try {
    const outcome = isSmb ? lockFarByte(fd, isWritable) : lockOpenFile(fd)
    if (outcome === 'held') throw new FileLocked(path)
    const releaseName = await takeSocketName(path).catch((error: unknown) => {
      // A sandbox may forbid Unix sockets.
      if (error instanceof FileLocked || outcome !== 'locked') throw error
    })
    const lock = onceReleased(async () => {
      await releaseName?.()
      await promisify(close)(fd)
    })
    return { ...lock, missesOtherHosts }
  } catch (error) {
    await promisify(close)(fd)
    throw error
  }
}

async function takeSocketName(path: string): Promise<Release> {
  const { dev, ino } = await stat(path, { bigint: true })
  const server = createServer((socket) => socket.destroy())
  server.unref()
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      reject(error.code === 'EADDRINUSE' ? new FileLocked(path) : error)
    })
    server.listen(`\0quorate-lock-${dev}-${ino}`, resolve)
  })
  return () => new Promise((resolve) => server.close(() => resolve()))
}

/** For systems without abstract sockets; exported for its test. */
export const lockByPidFile = async (path: string): Promise<FileLock> => onceReleased(await takePidLock(path))

const onceReleased = (release: Release): FileLock => {
  let released: Promise<void> | undefined
  return { release: () => (released ??= release()) }
}
