// Starts a member's log: creates it with the initial configuration, or recovers it from an earlier run.

import {
  type ClusterId,
  type Index,
  type MemberId,
  NO_INDEX,
  NO_MEMBER,
  NO_TERM,
  type Term,
  hexId,
  index,
  term,
} from '../../base/index.ts'
import type { LogEntry, LogHardState, LogProvider, LogStorage, PeerEndpoint, RecoveredLog } from '../../env/index.ts'
import { type MemberRecord, computeClusterId, computeMemberId, encodeMemberJson, raftpb } from '../../proto/index.ts'
import { confChange } from '../requests.ts'

export interface InitialMember {
  readonly name: string
  readonly peerUrls: readonly string[]
}

/** Configuration of a member that has no log yet. */
export type FirstStart =
  | {
      readonly kind: 'new'
      readonly initial: readonly InitialMember[]
      readonly ownName: string
      readonly token: string
    }
  /**
   * A member that was added to a running cluster. It receives the whole log from the others, including its own
   * addition.
   */
  | {
      readonly kind: 'join'
      readonly memberId: MemberId
      readonly clusterId: ClusterId
      readonly remotes: readonly PeerEndpoint[]
    }

export interface OpenedMemberLog {
  readonly memberId: MemberId
  readonly clusterId: ClusterId
  readonly log: LogStorage
  readonly recovered: RecoveredLog
  readonly isNew: boolean
  /** Members that a joining member can connect to before its log names them. */
  readonly remotes: readonly PeerEndpoint[]
}

/** The initial configuration is invalid. The message is etcd's. */
export class BootstrapFailed extends Error {
  override readonly name = 'BootstrapFailed'
}

/**
 * Opens the log, or creates it: for a new cluster with one AddNode entry per initial member (etcd-io/raft bootstrap.go:
 * the entries are committed from the start, in term 1, in the order of the member ids), for a joining member without
 * any entry. A crash between creation and the entries of a new cluster leaves a log in which nothing is committed: it
 * is then completed.
 */
export async function startLog(provider: LogProvider, start: FirstStart): Promise<OpenedMemberLog> {
  if (!(await provider.exists())) return create(provider, start)
  const { log, recovered } = await provider.open()
  const { memberId, clusterId, snapshot, hardState } = recovered
  const remotes = start.kind === 'join' ? start.remotes : []
  const opened: OpenedMemberLog = { memberId, clusterId, log, recovered, isNew: false, remotes }
  if (start.kind === 'join' || snapshot !== undefined || hardState.commit > 0) return opened
  let first: FirstEntries
  try {
    first = firstEntries(start)
    if (first.memberId !== memberId || first.clusterId !== clusterId) {
      throw new BootstrapFailed(
        `the log of member ${hexId(memberId)} in cluster ${hexId(clusterId)} was never completed, and the initial ` +
          `configuration now names member ${hexId(first.memberId)} in cluster ${hexId(first.clusterId)}`,
      )
    }
  } catch (error) {
    await log.close()
    throw error
  }
  return bootstrap(log, first)
}

async function create(provider: LogProvider, start: FirstStart): Promise<OpenedMemberLog> {
  if (start.kind === 'new') {
    const first = firstEntries(start)
    return bootstrap(await provider.create(first), first)
  }
  const { memberId, clusterId, remotes } = start
  const log = await provider.create({ memberId, clusterId })
  const hardState: LogHardState = { term: NO_TERM, vote: NO_MEMBER, commit: NO_INDEX }
  const recovered: RecoveredLog = { memberId, clusterId, hardState, snapshot: undefined, entries: [] }
  return { memberId, clusterId, log, recovered, isNew: true, remotes }
}

export interface RestoredLog {
  readonly clusterId: ClusterId
  readonly members: readonly MemberRecord[]
  /** Index and term of the snapshot with which the restored log begins. */
  readonly point: { readonly index: Index; readonly term: Term }
}

/** Returns the index and term of a new cluster's log after its first entries, which add one member each. */
export function positionAfterBootstrap(members: readonly MemberRecord[]): RestoredLog['point'] {
  return { index: index(members.length), term: term(1) }
}

/**
 * Creates the log of a new cluster whose first state comes from a backup: one snapshot, which includes the additions of
 * the members. `dataOf` encodes the membership for it. Nothing may use the log until this resolves.
 */
export async function createRestoredLog(
  provider: LogProvider,
  start: FirstStart & { readonly kind: 'new' },
  dataOf: (members: readonly MemberRecord[]) => Uint8Array,
): Promise<RestoredLog> {
  const members = initialMembers(start.initial, start.token)
  const point = positionAfterBootstrap(members)
  const { log, clusterId } = await create(provider, start)
  try {
    const voters = members.map(({ id }) => id)
    const confState = { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false }
    await log.saveSnapshot({ ...point, confState, data: dataOf(members) })
  } finally {
    await log.close()
  }
  return { clusterId, members, point }
}

interface FirstEntries {
  readonly memberId: MemberId
  readonly clusterId: ClusterId
  readonly entries: readonly LogEntry[]
}

function firstEntries({ initial, ownName, token }: FirstStart & { kind: 'new' }): FirstEntries {
  const members = initialMembers(initial, token)
  const own = members.find((member) => member.name === ownName)
  if (own === undefined) {
    throw new BootstrapFailed(`couldn't find local name "${ownName}" in the initial cluster configuration`)
  }
  const clusterId = computeClusterId(members.map((member) => member.id))
  return { memberId: own.id, clusterId, entries: members.map(bootstrapEntry) }
}

/** Writes the first entries; closes the log if that fails. */
async function bootstrap(log: LogStorage, { memberId, clusterId, entries }: FirstEntries): Promise<OpenedMemberLog> {
  const hardState: LogHardState = { term: term(1), vote: NO_MEMBER, commit: index(entries.length) }
  try {
    await log.append(hardState, entries)
  } catch (error) {
    await log.close()
    throw error
  }
  const recovered: RecoveredLog = { memberId, clusterId, hardState, snapshot: undefined, entries }
  return { memberId, clusterId, log, recovered, isNew: true, remotes: [] }
}

export function initialMembers(initial: readonly InitialMember[], token: string): MemberRecord[] {
  const members = initial.map(({ name, peerUrls }) => ({
    id: computeMemberId(peerUrls, token),
    peerUrls: [...peerUrls].sort(),
    isLearner: false,
    name,
    clientUrls: [],
  }))
  members.sort((a, b) => (a.id < b.id ? -1 : 1))
  for (const [i, member] of members.entries()) {
    if (members[i + 1]?.id === member.id) {
      throw new BootstrapFailed(`member exists with identical ID ${encodeMemberJson(member)}`)
    }
  }
  return members
}

/**
 * Returns the commit index to start with. A commit index that advances alone is not synced, so after a crash the state
 * machine may be ahead of it. Applied entries were committed, so the applied index counts as well.
 */
export function recoveredCommit(recovered: RecoveredLog, applied: Index): Index {
  const last = recovered.entries.at(-1)?.index ?? recovered.snapshot?.index ?? index(0)
  return index(Math.max(recovered.hardState.commit, Math.min(applied, last)))
}

/** Encoded size of a ConfChange's first field, `id`, when it is zero. */
const NO_ID_BYTES = 2

/**
 * Returns the entry that adds an initial member. Each member of a new cluster writes these entries itself, so the bytes
 * must equal those of etcd 3.7, which omits the field `id`.
 */
function bootstrapEntry(member: MemberRecord, position: number): LogEntry {
  const change = confChange(raftpb.ConfChangeType.ConfChangeAddNode, member.id, encodeMemberJson(member))
  const entry = new raftpb.Entry()
  entry.type = raftpb.EntryType.EntryConfChange
  entry.term = term(1)
  entry.index = index(position + 1)
  entry.data = raftpb.ConfChangeCodec.encode(change).subarray(NO_ID_BYTES)
  return entry
}
