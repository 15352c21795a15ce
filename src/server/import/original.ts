// Keeps etcd's own files after their import. The log continues in its place, and will soon have entries that the old
// etcd does not accept. So all files are kept unchanged in a data directory of their own:
//
//   member/etcd.tmp/member/wal/    copies of the segments
//   member/etcd.tmp/member/snap/   copies of the .snap files
//   member/etcd.tmp/member/snap/db the database, moved or copied here: from now on the store is valid
//   member/etcd/                   the same, complete; etcd.2, etcd.3 ... when there is one already
//
// The import takes effect when `db` appears in etcd.tmp. After a crash before that, the next start imports again. After
// a later crash, it finishes the remaining steps.

import { type FileSystem, moveFile } from '../../env/index.ts'
import {
  ETCD_ORIGINALS_TMP_DIR,
  databaseIn,
  isReceivedDatabase,
  isSegment,
  isSnapFile,
  memberDirIn,
  etcdOriginalsDirName,
  snapDirIn,
  walDirIn,
} from '../../storage/index.ts'

/** Directories of a member's data. */
export interface EtcdDirectory {
  readonly memberDir: string
  readonly snapDir: string
  readonly walDir: string
}

export class OriginalEtcdFiles {
  readonly #fs: FileSystem
  readonly #from: EtcdDirectory
  readonly #temporary: string

  constructor(fs: FileSystem, from: EtcdDirectory) {
    this.#fs = fs
    this.#from = from
    this.#temporary = `${from.memberDir}/${ETCD_ORIGINALS_TMP_DIR}`
  }

  /** Path of etcd's database. */
  get database(): string {
    return databaseIn(this.#from.snapDir)
  }

  /** Reports whether an unfinished import has already put the database into etcd.tmp. */
  isTaken(): Promise<boolean> {
    return this.#fs.exists(databaseIn(snapDirIn(memberDirIn(this.#temporary))))
  }

  /** Copies the log's files to etcd.tmp, and then moves or copies the database there. Durable when it resolves. */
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
    // Also keep the databases that etcd received from leaders, since the import may have read one of them.
    for (const name of await fs.list(snapDir)) {
      if (isReceivedDatabase(name)) await this.#take(name, keepsDatabase)
    }
    await fs.syncDirectory(snapDirIn(memberDirIn(this.#temporary)))
    let kept = `${memberDir}/${etcdOriginalsDirName(1)}`
    for (let number = 2; await fs.exists(kept); number++) kept = `${memberDir}/${etcdOriginalsDirName(number)}`
    await fs.rename(this.#temporary, kept)
    await fs.syncDirectory(memberDir)
    return kept
  }

  /** Moves or copies a database to etcd.tmp. A hard link cannot replace the copy, since etcd writes into its file. */
  async #take(name: string, isCopied: boolean): Promise<void> {
    const [from, to] = [`${this.#from.snapDir}/${name}`, `${snapDirIn(memberDirIn(this.#temporary))}/${name}`]
    if (isCopied) await this.#fs.copy(from, `${to}.part`)
    await moveFile(this.#fs, isCopied ? `${to}.part` : from, to)
  }
}
