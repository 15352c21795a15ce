// Locks that other programs hold on a file, as Linux lists them. Node.js can neither take such locks nor ask for them.
//
//   6: OFDLCK ADVISORY  WRITE -1 fe:00:10362902 0 EOF         etcd, on a segment of its log
//   7: FLOCK  ADVISORY  WRITE 20962 fe:00:10362900 0 EOF      etcd, on its database
//   8: -> FLOCK  ...                                          waits for it
//
// The last but two columns are the device, major and minor in hex, and the inode. The device is that of the file
// system, which `stat` does not tell everywhere: on btrfs each subvolume has a number of its own there.
// /proc/self/mountinfo has the right one for the mount that an open file belongs to. Locks of processes in other PID
// namespaces are not listed, but those of the first kind belong to none.

import { open, readFile } from 'node:fs/promises'

const TABLE = '/proc/locks'

/** Reports whether another process locks the file with inode `ino`; false where the kernel lists no locks. */
export const isLockedByOthers = async (path: string, ino: bigint): Promise<boolean> => {
  if (process.platform !== 'linux') return false
  // Some containers cannot read the table: locks are not detected there, as on other systems.
  const table = await readOrEmpty(TABLE)
  const file = await open(path, 'r').catch(() => undefined)
  try {
    const description = file === undefined ? '' : await readOrEmpty(`/proc/self/fdinfo/${file.fd}`)
    return hasWriteLock(table, deviceOf(description, await readOrEmpty('/proc/self/mountinfo')), ino)
  } finally {
    await file?.close()
  }
}

const readOrEmpty = (path: string): Promise<string> => readFile(path, 'latin1').catch(() => '')

/** `major:minor` in the form of the table; undefined when the mount is not listed. Exported for its test. */
export const deviceOf = (description: string, mounts: string): string | undefined => {
  const id = /^mnt_id:\s*(\d+)$/m.exec(description)?.[1]
  for (const line of mounts.split('\n')) {
    const [mount, , device = ''] = line.split(' ')
    if (id !== undefined && mount === id) return device.split(':').map(hex).join(':')
  }
  return undefined
}

/** Without a device only the inode is compared: a refused start is better than two servers on one database. */
export const hasWriteLock = (table: string, device: string | undefined, ino: bigint): boolean =>
  table.split('\n').some((line) => {
    const [, kind, , mode, , at = ''] = line.trim().split(/\s+/)
    const place = device === undefined ? at.replace(/:\d+$/, '') : device
    return kind !== '->' && mode === 'WRITE' && at === `${place}:${ino}`
  })

const hex = (part: string): string => Number(part).toString(16).padStart(2, '0')
