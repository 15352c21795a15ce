// Recognizes the directory of an encrypted member. It is outside encryption/, so that a start without keys need not
// load that code.

import { dirname } from 'node:path'
import { type FileSystem, STORE_DIRECTORIES } from '../env/index.ts'

export const KEYRING_FILES = ['keyring', 'keyring.copy'] as const

/**
 * An encrypted member has a directory of this name. etcd and releases without encryption test their write access by
 * creating a file `.touch`. That then fails, so they exit before they can mistake encrypted files for corrupt ones.
 */
export const ENCRYPTION_GUARD = '.touch'

/** Row of the bucket `meta` that only an encrypted store has. */
export const SEALED_STORE_KEY = Buffer.from('quorate_encrypted')

export async function isEncrypted(fs: FileSystem, memberDir: string): Promise<boolean> {
  const namesIn = (path: string): Promise<string[]> =>
    fs.list(path).catch((error: NodeJS.ErrnoException) => {
      // Ignore an unusable directory here: the start reports it later, with etcd's message.
      if (error.code === 'ENOTDIR' || error.code === 'EACCES') return []
      throw error
    })
  const names = await namesIn(memberDir)
  if (KEYRING_FILES.some((name) => names.includes(name))) return true
  return names.includes(ENCRYPTION_GUARD) && (await namesIn(`${memberDir}/${ENCRYPTION_GUARD}`)).length > 0
}

/**
 * Completes the encryption of the store in `directory` (values/sealed-store.ts). If the plain store was already renamed
 * to `*.plain`, moves the encrypted copy into place and deletes the plain one.
 */
export async function finishSealing(fs: FileSystem, directory: string): Promise<void> {
  if (!(await fs.exists(`${directory}.plain`))) return
  if (!(await fs.exists(directory))) await fs.rename(`${directory}.sealing`, directory)
  await fs.syncDirectory(dirname(directory))
  await fs.removeTree(`${directory}.plain`)
  await fs.syncDirectory(dirname(directory))
}

/**
 * Undoes an encryption that has not replaced any plain data yet: removes the unfinished copies, the guard and the
 * keyring. Can be repeated after a crash.
 */
export async function removeKeyring(fs: FileSystem, memberDir: string): Promise<void> {
  const copies = STORE_DIRECTORIES.map((directory) => `${directory}.sealing`)
  // Remove the keyring last. After a crash, a guard directory without a keyring would look as if the keys were lost.
  for (const name of [...copies, ENCRYPTION_GUARD, ...KEYRING_FILES]) {
    await fs.removeTree(`${memberDir}/${name}`)
    await fs.syncDirectory(memberDir)
  }
}
