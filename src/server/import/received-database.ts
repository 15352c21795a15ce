// The database file of a snapshot that an etcd member sends. It arrives under a temporary name, and is read when it is
// whole.

import { type Membership, confStateJson, confStateOf } from '../../core/apply/index.ts'
import { BatchedWriter, type MemberId } from '../../base/index.ts'
import type { BackendView, FileHandle, FileSystem, LogConfState } from '../../env/index.ts'
import { type IncomingDatabaseFile, SnapshotUnusable } from '../../member/index.ts'
import type { raftpb } from '../../proto/index.ts'
import { ARRIVING_DATABASE, EtcdDatabase, MalformedRecord, fileSource } from '../../storage/index.ts'
import { type MembershipOptions, membershipAt } from './etcd-membership.ts'
import { storeRows } from './store-rows.ts'

export class ReceivedDatabase implements IncomingDatabaseFile {
  readonly #fs: FileSystem
  readonly #path: string
  readonly #file: FileHandle
  readonly #options: MembershipOptions
  readonly #writer: BatchedWriter
  #closed: Promise<void> | undefined

  private constructor(fs: FileSystem, path: string, file: FileHandle, options: MembershipOptions) {
    this.#fs = fs
    this.#path = path
    this.#file = file
    this.#writer = new BatchedWriter(file)
    this.#options = options
  }

  static async begin(fs: FileSystem, snapDir: string, options: MembershipOptions): Promise<ReceivedDatabase> {
    const path = `${snapDir}/${ARRIVING_DATABASE}`
    await fs.makeDirectory(snapDir)
    await fs.remove(path)
    return new ReceivedDatabase(fs, path, await fs.open(path, 'create'), options)
  }

  add(chunk: Uint8Array): Promise<void> {
    return this.#writer.add(chunk)
  }

  async rows(snapshot: raftpb.Snapshot): Promise<Pick<BackendView, 'scan'>> {
    const { index, term } = snapshot.metadata!
    await this.#writer.flush()
    const database = await EtcdDatabase.open(await fileSource(this.#path, this.#file))
    const { consistentIndex } = await database.meta()
    // The database's index may be lower than the snapshot's, since etcd saves it only with the next change of a row.
    if (consistentIndex === undefined || consistentIndex > index) {
      throw new SnapshotUnusable(
        `the database holds entry ${consistentIndex ?? 0}, but the snapshot is of entry ${index}`,
      )
    }
    const membership = await this.#membership(snapshot, database)
    // These buckets are copied without decoding. Decode them once, so that corruption is found before the installation.
    await Promise.all([database.auth(), database.alarms()])
    for await (const _ of database.leases());
    return storeRows(database, membership, { index, term })
  }

  remove(): Promise<void> {
    this.#closed ??= this.#writer
      .idle()
      .then(() => this.#file.close())
      .then(() => this.#fs.remove(this.#path))
    return this.#closed
  }

  async #membership({ data, metadata }: raftpb.Snapshot, database: EtcdDatabase): Promise<Membership> {
    const { index, term, confState } = metadata!
    if (confState === undefined) throw new SnapshotUnusable('the snapshot names no configuration')
    let membership: Membership | undefined
    try {
      const log = { snapshot: { index, term, confState, data }, entries: [] }
      membership = await membershipAt(index, log, database, this.#options)
    } catch (error) {
      if (error instanceof MalformedRecord) throw new SnapshotUnusable(error.message, { cause: error })
      throw error
    }
    const members = membership === undefined ? 'none' : confStateJson(sorted(confStateOf(membership)))
    const wanted = confStateJson(sorted(confState))
    if (membership === undefined || members !== wanted) {
      throw new SnapshotUnusable(`the members of the snapshot are ${members}, but its configuration is ${wanted}`)
    }
    return membership
  }
}

const sorted = (state: LogConfState): LogConfState => {
  const ascending = (ids: readonly MemberId[]): MemberId[] => [...ids].sort((a, b) => (a < b ? -1 : 1))
  return { ...state, voters: ascending(state.voters), learners: ascending(state.learners) }
}
