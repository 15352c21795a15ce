// Marks of an encrypted member's directory. A start without keys looks for them without loading encryption/.

import { dirname } from 'node:path'
import { type FileSystem, STORE_DIRECTORIES } from '../env/index.js'

export const KEYRING_FILES = ['keyring', 'keyring.copy'] as const

/**
 * A directory with the name of the file by which etcd and older releases test whether they can write. They stop there,
 * before they could take encrypted files for corrupt ones and replace them.
 */
export const ENCRYPTION_GUARD = '.touch'

/** Row of the bucket `meta` that only an encrypted store has. */
export const SEALED_STORE_KEY = Buffer.from('quorate_encrypted')

export async function isEncrypted(fs: FileSystem, memberDir: string): Promise<boolean> {
  const namesIn = (path: string): Promise<string[]> =>
    fs.list(path).catch((error: NodeJS.ErrnoException) => {
      // A start reports these with etcd's messages.
      if (error.code === 'ENOTDIR' || error.code === 'EACCES') return []
      throw error
    })
  const names = await namesIn(memberDir)
  if (KEYRING_FILES.some((name) => names.includes(name))) return true
  return names.includes(ENCRYPTION_GUARD) && (await namesIn(`${memberDir}/${ENCRYPTION_GUARD}`)).length > 0
}

/**
 * Puts the encrypted copy of the store in `directory` in its place, if the plain one was renamed
 * (values/sealed-store.ts).
 */
export async function finishSealing(fs: FileSystem, directory: string): Promise<void> {
  if (!(await fs.exists(`${directory}.plain`))) return
  if (!(await fs.exists(directory))) await fs.rename(`${directory}.sealing`, directory)
  await fs.syncDirectory(dirname(directory))
  await fs.removeTree(`${directory}.plain`)
  await fs.syncDirectory(dirname(directory))
}

/** Makes a member plain again whose keyring has sealed nothing that counts. Can be repeated after a crash. */
export async function removeKeyring(fs: FileSystem, memberDir: string): Promise<void> {
  const copies = STORE_DIRECTORIES.map((directory) => `${directory}.sealing`)
  // The keyring goes last: a guard without one is the mark of lost keys.
  for (const name of [...copies, ENCRYPTION_GUARD, ...KEYRING_FILES]) {
    await fs.removeTree(`${memberDir}/${name}`)
    await fs.syncDirectory(memberDir)
  }
}
