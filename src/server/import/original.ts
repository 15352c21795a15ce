// Keeps etcd's own files after their import. The log continues in its place, and will soon have entries that the old
// etcd does not accept. So all files are kept unchanged in a data directory of their own:
//
//   member/etcd.tmp/member/wal/    copies of the segments
//   member/etcd.tmp/member/snap/   copies of the .snap files
//   member/etcd.tmp/member/snap/db the database, moved or copied here: from now on the store is valid
//   member/etcd/                   the same, complete; etcd.2, etcd.3 ... when there is one already
//
// The database gets its name in the decisive step: after an earlier crash the import starts again, after a later one it
// is finished.

import { type FileSystem, moveFile } from '../../env/index.js'
import {
  UNFINISHED_ORIGINAL,
  databaseIn,
  isReceivedDatabase,
  isSegment,
  isSnapFile,
  memberDirIn,
  originalName,
  snapDirIn,
  walDirIn,
} from '../../storage/index.js'

/** Directories of a member's data. */
export interface EtcdDirectory {
  readonly memberDir: string
  readonly snapDir: string
  readonly walDir: string
}

export class Original {
  readonly #fs: FileSystem
  readonly #from: EtcdDirectory
  readonly #temporary: string

  constructor(fs: FileSystem, from: EtcdDirectory) {
    this.#fs = fs
    this.#from = from
    this.#temporary = `${from.memberDir}/${UNFINISHED_ORIGINAL}`
  }

  /** Path of etcd's database. */
  get database(): string {
    return databaseIn(this.#from.snapDir)
  }

  /** Tells whether the database was taken, while the later steps are not done yet. */
  isTaken(): Promise<boolean> {
    return this.#fs.exists(databaseIn(snapDirIn(memberDirIn(this.#temporary))))
  }

  /** Copies the files of the log, then takes the database. Durable when it resolves. */
  async take(keepsDatabase: boolean): Promise<void> {
    const fs = this.#fs
    const { memberDir, snapDir, walDir } = this.#from
    const [wal, snap] = [walDirIn(memberDirIn(this.#temporary)), snapDirIn(memberDirIn(this.#temporary))]
    await fs.removeTree(this.#temporary)
    for (const [from, to, isTaken] of [
      [walDir, wal, isSegment],
      [snapDir, snap, isSnapFile],
    ] as const) {
      await fs.makeDirectory(to)
      for (const name of await fs.list(from)) {
        if (isTaken(name)) await fs.copy(`${from}/${name}`, `${to}/${name}`)
      }
      await fs.syncDirectory(to)
    }
    await fs.syncDirectory(memberDir)
    await this.#take('db', keepsDatabase)
    await fs.syncDirectory(snap)
    await fs.syncDirectory(snapDir)
  }

  /**
   * Removes the copies after a failure. Returns false if the database was taken: then the import has to be finished.
   */
  async giveUp(): Promise<boolean> {
    if (await this.isTaken()) return false
    await this.#fs.removeTree(this.#temporary)
    return true
  }

  /** Renames the directory to its final name, which is returned. */
  async keep(keepsDatabase: boolean): Promise<string> {
    const fs = this.#fs
    const { memberDir, snapDir } = this.#from
    // Databases received from leaders: one of them may be the imported state.
    for (const name of await fs.list(snapDir)) {
      if (isReceivedDatabase(name)) await this.#take(name, keepsDatabase)
    }
    await fs.syncDirectory(snapDirIn(memberDirIn(this.#temporary)))
    let kept = `${memberDir}/${originalName(1)}`
    for (let number = 2; await fs.exists(kept); number++) kept = `${memberDir}/${originalName(number)}`
    await fs.rename(this.#temporary, kept)
    await fs.syncDirectory(memberDir)
    return kept
  }

  /** A hard link would not do for a copy: an etcd that starts on the directory writes into its database. */
  async #take(name: string, isCopied: boolean): Promise<void> {
    const [from, to] = [`${this.#from.snapDir}/${name}`, `${snapDirIn(memberDirIn(this.#temporary))}/${name}`]
    if (isCopied) await this.#fs.copy(from, `${to}.part`)
    await moveFile(this.#fs, isCopied ? `${to}.part` : from, to)
  }
}
