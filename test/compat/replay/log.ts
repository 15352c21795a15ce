// Entries of a log as messages, and the data directory that holds them: every server replays it when it starts.
import { rmSync } from 'node:fs'
import { clusterId, index, memberId, term } from '#src/base/index.ts'
import { silentLogger } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { encodeMemberJson, etcdserverpb, membershippb, raftpb } from '#src/proto/index.ts'
import { createWal } from '#src/storage/index.ts'
import { show } from '../../support/show.ts'

const { ConfChange, ConfChangeCodec, EntryType, ConfChangeType } = raftpb
const { InternalRaftRequest, InternalRaftRequestCodec, RequestCodec } = etcdserverpb

/** The first entry of a leader's term, which is empty. All servers restart there. */
export const NEW_TERM = 'new term'

/** `etcdserverpb.Request` is one of the v2 API, by which etcd 3.5 publishes members and the cluster version. */
export type Entry = etcdserverpb.InternalRaftRequest | etcdserverpb.Request | raftpb.ConfChange | typeof NEW_TERM

/** The member that replays the log. */
export const SELF = memberId(0x8e9e05c52164694dn)
const CLUSTER = clusterId(0xcdf818194e3a8c32n)
const FIRST_REQUEST_ID = 1n << 40n

/** A log from its first entry on, which adds the only member of a new cluster. */
export class Log {
  readonly entries: raftpb.Entry[] = []
  /** Numbers of entries after which servers restart. */
  readonly restarts: number[] = []
  #term = 1

  constructor(peerUrl: string) {
    const first = new ConfChange()
    first.type = ConfChangeType.ConfChangeAddNode
    first.nodeId = SELF
    const member = { id: SELF, peerUrls: [peerUrl], isLearner: false, name: 'm1', clientUrls: [] }
    first.context = Buffer.from(encodeMemberJson(member))
    this.add(first)
    this.add(NEW_TERM)
  }

  /** Returns the entry as it is stored in the log. */
  add(entry: Entry): raftpb.Entry {
    if (entry === NEW_TERM) this.#term++
    const added = new raftpb.Entry()
    added.index = index(this.entries.length + 1)
    added.term = term(this.#term)
    added.type = entry instanceof ConfChange ? EntryType.EntryConfChange : EntryType.EntryNormal
    added.data = encode(entry, FIRST_REQUEST_ID + BigInt(added.index))
    this.entries.push(added)
    return added
  }
}

const encode = (entry: Entry, id: bigint): Uint8Array => {
  if (entry === NEW_TERM) return new Uint8Array()
  if (entry instanceof ConfChange) return ConfChangeCodec.encode(entry)
  if (!(entry instanceof InternalRaftRequest)) return RequestCodec.encode(entry)
  entry.header ??= new etcdserverpb.RequestHeader()
  entry.header.id = id
  return InternalRaftRequestCodec.encode(entry)
}

/** A member publishes itself: an entry that writes to the database whatever came before. */
export const publication = (): Entry => {
  const set = new membershippb.ClusterMemberAttrSetRequest()
  set.memberId = SELF
  set.memberAttributes = new membershippb.Attributes()
  set.memberAttributes.name = 'm1'
  return Object.assign(new InternalRaftRequest(), { clusterMemberAttrSet: set })
}

/** Writes a fully committed log to a data directory, replacing an earlier one. */
export const writeLog = async (dataDir: string, entries: readonly raftpb.Entry[]): Promise<void> => {
  const last = entries.at(-1)!
  rmSync(`${dataDir}/member/wal`, { recursive: true, force: true })
  const options = { clock: { monotonicMs: () => performance.now() }, logger: silentLogger }
  const identity = { memberId: SELF, clusterId: CLUSTER }
  const wal = await createWal(nodeFileSystem(), `${dataDir}/member/wal`, `${dataDir}/member/snap`, identity, options)
  await wal.append({ term: last.term, vote: SELF, commit: last.index }, entries)
  await wal.close()
}

/** Formats one readable line: the kind of request, its fields, and its user with the auth revision. */
export const showEntry = (entry: Entry): string => {
  if (entry === NEW_TERM) return NEW_TERM
  if (entry instanceof ConfChange) {
    const type = Object.keys(ConfChangeType).find(
      (name) => ConfChangeType[name as keyof typeof ConfChangeType] === entry.type,
    )
    return `${type} ${entry.nodeId} ${Buffer.from(entry.context).toString()}`
  }
  if (!(entry instanceof InternalRaftRequest)) return `v2 ${entry.method} ${entry.path} ${entry.val}`
  const { header, ...body } = entry
  const [name, fields] = Object.entries(body).find(([, value]) => typeof value === 'object') ?? ['nothing', {}]
  const user =
    header === undefined || header.authRevision === 0 ? '' : ` by '${header.username}' at ${header.authRevision}`
  return `${name} ${show(fields)}${user}`
}
