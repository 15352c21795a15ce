// Encryption in the life of a server:
//
//   open      the key file opens the keyring, or the start is refused with nothing written; a first start creates it
//   convert   a plain store, then a plain log, are replaced by encrypted copies, each in one step
//   follow    kept files are sealed, the keyring notes that nothing plain is left, and from then on follows the key file
//
// Only the process that has the store open changes an existing keyring.

import type { Index } from '../base/index.js'
import { type FileSystem, type LabelledMetrics, STORE_FOLDERS } from '../env/index.js'
import { BboltCorrupt, EtcdDatabase, finishSealing, sealLog, surveyLog } from '../storage/index.js'
import { type MemberFolders, sealKeptFiles, withSource } from './kept-files.js'
import { type FollowParts, followKeyFile, readKeyFile } from './key-file.js'
import { Keyring } from './keyring.js'
import { type SealedFileSystem, sealedFileSystem } from './sealed-file-system.js'

export interface EncryptionParts extends FollowParts {
  readonly metrics: LabelledMetrics
  /** Called often while existing data is encrypted. */
  readonly onProgress: () => void
}

export class MemberEncryption {
  /** File system for all data of the member. */
  readonly fs: SealedFileSystem
  readonly #keyFile: string
  readonly #folders: MemberFolders
  readonly #parts: EncryptionParts
  readonly #keyring: Keyring

  private constructor(keyFile: string, folders: MemberFolders, parts: EncryptionParts, keyring: Keyring) {
    this.#keyFile = keyFile
    this.#folders = folders
    this.#parts = parts
    this.#keyring = keyring
    this.fs = sealedFileSystem(parts.fs, keyring)
  }

  /** @throws KeyRefused before anything is written */
  static async open(keyFile: string, folders: MemberFolders, parts: EncryptionParts): Promise<MemberEncryption> {
    const { fs } = parts
    const { memberDir, snapDir, walDir } = folders
    const keys = await readKeyFile(fs, keyFile)
    const found = await Keyring.read(fs, memberDir, keys)
    if (found !== undefined) {
      await found.guard()
      if (found.isConverted) await removeEmptyDatabase(fs, `${snapDir}/db`)
      for (const folder of STORE_FOLDERS) await finishSealing(fs, `${memberDir}/${folder}`)
    } else {
      // Refuse a log that is in use, or encrypted: one on its own disk may have outlived its keyring.
      const last = (await fs.list(walDir)).findLast((name) => name.endsWith('.wal'))
      if (last !== undefined) await (await fs.lock(`${walDir}/${last}`)).release()
      await surveyLog(fs, walDir, snapDir)
    }
    return new MemberEncryption(keyFile, folders, parts, found ?? (await Keyring.create(fs, memberDir, keys)))
  }

  /** Call it while another process has the store open, which may add data keys. */
  reread(): Promise<void> {
    return this.#keyring.reread()
  }

  /** Call it with the index of the open store, before the log is opened. @throws WalCorrupt */
  async convertLog(applied: Index): Promise<void> {
    const { walDir, snapDir } = this.#folders
    await this.reread()
    if (!this.#keyring.isConverted) await sealLog(this.fs, walDir, snapDir, this.#parts, applied)
  }

  /** Call it when store and log are open. Returns the function that ends it, to be called before the store is closed. */
  async follow(): Promise<() => Promise<void>> {
    const { fs, logger, metrics, onProgress } = this.#parts
    const keyring = this.#keyring
    if (!keyring.isConverted) {
      await sealKeptFiles(fs, this.#folders, keyring, onProgress)
      await keyring.markConverted()
      logger.info('all data of this member is encrypted')
    }
    const opens = metrics.gauges('quorate_encryption_key', 'Whether this key opens the data of the member.', ['id'])
    for (const id of keyring.keyIds) opens(id).set(1)
    return followKeyFile(this.#keyFile, this.#parts, async (keys) => {
      const before = keyring.keyIds
      await keyring.useKeys(keys)
      for (const id of before) opens(id).set(0)
      for (const id of keyring.keyIds) opens(id).set(1)
    })
  }
}

/** Removes the empty database that etcd creates before it refuses an encrypted directory. */
async function removeEmptyDatabase(fs: FileSystem, path: string): Promise<void> {
  if (!(await fs.exists(path))) return
  try {
    await withSource(fs, path, async (source) => void (await EtcdDatabase.open(source)))
  } catch (error) {
    if (!(error instanceof BboltCorrupt)) throw error
    if (error.place === 'bucket "key"') await fs.remove(path)
  }
}
