// Whole-file locks that end with the process, without native code.
//
// Linux: a listening abstract Unix socket whose name holds the device and inode of the file. The kernel gives each name
// to one socket only and frees it when the process ends, however it ends; nothing stays on disk. Elsewhere: a file
// `<path>.lock` that names the process (pid-lock.ts).
//
// Differs: etcd takes fcntl locks on its segments and flock on its database. Node.js offers neither, so these locks
// only exclude other quorate processes. On Linux a running etcd is detected (kernel-locks.ts), but an etcd started
// later does not detect us. Abstract names belong to a network namespace: two containers that share a volume but no
// network do not detect each other here. (The LevelDB store beside the log takes a real fcntl lock.)

import { stat } from 'node:fs/promises'
import { createServer } from 'node:net'
import { FileLocked, type FileLock } from '../env/index.js'
import { isLockedByOthers } from './kernel-locks.js'
import { takePidLock } from './pid-lock.js'

/**
 * Locks a file.
 * @throws FileLocked when it is held; any other error (no such file) unchanged.
 */
export const lockFile = (path: string): Promise<FileLock> =>
  hasAbstractSockets ? lockBySocket(path) : lockByPidFile(path)

/** libuv supports names that start with a zero byte since 1.46; earlier versions pass an empty name. */
const hasAbstractSockets = ((): boolean => {
  const [major = 0, minor = 0] = (process.versions.uv ?? '').split('.').map(Number)
  return process.platform === 'linux' && (major > 1 || (major === 1 && minor >= 46))
})()

const lockBySocket = async (path: string): Promise<FileLock> => {
  const { dev, ino } = await stat(path, { bigint: true })
  const server = createServer((socket) => socket.destroy())
  server.unref()
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      reject(error.code === 'EADDRINUSE' ? new FileLocked(path) : error)
    })
    server.listen(`\0quorate-lock-${dev}-${ino}`, resolve)
  })
  const lock = onceReleased(
    () =>
      new Promise((resolve) => {
        server.close(() => {
          resolve()
        })
      }),
  )
  if (!(await isLockedByOthers(path, ino))) return lock
  await lock.release()
  throw new FileLocked(path)
}

/** For systems without abstract sockets; exported for its test. */
export const lockByPidFile = async (path: string): Promise<FileLock> => onceReleased(await takePidLock(path))

const onceReleased = (release: () => Promise<void>): FileLock => {
  let released: Promise<void> | undefined
  return { release: () => (released ??= release()) }
}
