// Requests that are kept out of the logs, each with its reason: real etcd does not agree with itself about them, or
// they end it.
import { ROOT } from '#src/core/auth/index.ts'
import { keyOf } from '#src/base/index.ts'
import { decodeMemberJson, etcdserverpb, raftpb } from '#src/proto/index.ts'
import type { ReferenceVersion } from '../../support/reference-etcd.ts'
import type { Entry } from './log.ts'
import type { Subject } from './subject.ts'

type Op = etcdserverpb.RequestOp

interface LeftOut<T> {
  readonly reason: string
  /** Default: all. */
  readonly versions?: readonly ReferenceVersion[]
  readonly matches: (entry: T, subject: Subject, version: ReferenceVersion) => boolean
}

const CHANGES: readonly LeftOut<raftpb.ConfChange>[] = [
  {
    reason: 'an update that does not repeat that the member is a learner, as none of etcd does, makes a voter of it',
    versions: ['3.5'],
    matches: (change, { state: { membership } }) =>
      change.type === raftpb.ConfChangeType.ConfChangeUpdateNode &&
      membership.get(change.nodeId)?.isLearner === true &&
      !memberOf(change).isLearner,
  },
  {
    reason:
      'a learner whose addresses were changed, and who was promoted, is a learner for consensus when etcd restarts',
    versions: ['3.6'],
    matches: (change, { state: { membership } }) =>
      change.type === raftpb.ConfChangeType.ConfChangeUpdateNode && membership.get(change.nodeId)?.isLearner === true,
  },
  {
    reason: 'at a restart etcd skips the updates of a member that is removed later, and judges by its old addresses',
    versions: ['3.6'],
    matches: ({ type, nodeId }, { state: { membership }, updated }) =>
      type === raftpb.ConfChangeType.ConfChangeRemoveNode &&
      updated.has(nodeId) &&
      membership.get(nodeId) !== undefined,
  },
  {
    reason: 'a refused update of a member takes effect when etcd restarts',
    versions: ['3.6', '3.7'],
    matches: (change, { state: { membership } }) =>
      change.type === raftpb.ConfChangeType.ConfChangeUpdateNode &&
      membership.checkUpdate(memberOf(change)) !== undefined,
  },
]

const memberOf = ({ context }: raftpb.ConfChange) => decodeMemberJson(Buffer.from(context).toString())

const REQUESTS: readonly LeftOut<etcdserverpb.InternalRaftRequest>[] = [
  {
    reason: 'releases differ in these requests, and quorate follows the version of the cluster',
    matches: ({ deleteRange, txn, header }, subject, version) => {
      const { authStore, membership } = subject.state
      const { clusterVersion, downgradeTarget } = membership
      const isOwn = clusterVersion === `${version}.0` && downgradeTarget === undefined
      if (isOwn) return false
      const isLimited = authStore.enabled && header?.username !== ROOT
      return (
        (isLimited && isTurnedAround(deleteRange, txn)) ||
        mayNotRead(txn, header, subject) ||
        mayNotWriteNested(txn, subject)
      )
    },
  },
  {
    reason:
      'until it restarts, 3.5 judges no rights while an alarm is on, and forgets the second of two kinds of alarms',
    versions: ['3.5'],
    matches: ({ alarm, header }, { state: { authStore, alarms } }) => {
      const active = alarms.list()
      if (alarm !== undefined && active.some((other) => other.alarm !== alarm.alarm)) return true
      const isRoot = header?.username === ROOT && header.authRevision >= authStore.revision
      return active.length > 0 && authStore.enabled && !isRoot
    },
  },
  {
    reason: 'a put that keeps the value or lease of a key that the same transaction has deleted ends etcd',
    matches: ({ txn }) => rewrites(txn, ({ ignoreValue, ignoreLease }) => ignoreValue || ignoreLease),
  },
  {
    reason: 'a compaction at the revision of a transaction that deleted and put a key loses the key',
    matches: ({ compaction }, { rewritten }) => compaction !== undefined && rewritten.has(compaction.revision),
  },
  {
    reason: 'attributes of a member that the log has never named end etcd',
    matches: ({ clusterMemberAttrSet: set }, { state: { membership } }) =>
      set !== undefined && membership.get(set.memberId) === undefined && !membership.isRemoved(set.memberId),
  },
]

/** Returns whether `entry` must be left out of a log of `version`. */
export const isLeftOut = (entry: Entry, subject: Subject, version: ReferenceVersion): boolean => {
  const isMatch = <T>(list: readonly LeftOut<T>[], item: T): boolean =>
    list.some(({ versions, matches }) => versions?.includes(version) !== false && matches(item, subject, version))
  if (entry instanceof raftpb.ConfChange) return isMatch(CHANGES, entry)
  return entry instanceof etcdserverpb.InternalRaftRequest && isMatch(REQUESTS, entry)
}

/** Returns whether a transaction may put a key after deleting it, in any of its branches. */
export const rewrites = (
  txn: etcdserverpb.TxnRequest | undefined,
  isMeant: (put: etcdserverpb.PutRequest) => boolean = () => true,
): boolean => {
  const ops = opsOf(txn)
  const puts = ops.flatMap(({ requestPut }) => (requestPut !== undefined && isMeant(requestPut) ? requestPut : []))
  return puts.some(({ key }) =>
    ops.some(({ requestDeleteRange }) => requestDeleteRange !== undefined && covers(requestDeleteRange, keyOf(key))),
  )
}

/** Returns whether a transaction has a range that the store, or its user's permissions, may not allow. */
const mayNotRead = (
  txn: etcdserverpb.TxnRequest | undefined,
  header: etcdserverpb.RequestHeader | undefined,
  { state: { store, authStore } }: Subject,
): boolean => {
  const ranges = opsOf(txn).flatMap(({ requestRange }) => requestRange ?? [])
  const isLimited = authStore.enabled && header?.username !== ROOT
  return ranges.some(
    ({ revision }) => isLimited || (revision !== 0 && (revision < store.compactRevision || revision > store.revision)),
  )
}

const mayNotWriteNested = (txn: etcdserverpb.TxnRequest | undefined, { state: { alarms } }: Subject): boolean =>
  alarms.has(etcdserverpb.AlarmType.NOSPACE) && opsOf(txn).some(({ requestTxn }) => requestTxn !== undefined)

const opsOf = (txn: etcdserverpb.TxnRequest | undefined): Op[] =>
  txn === undefined ? [] : [...txn.success, ...txn.failure].flatMap((op) => [op, ...opsOf(op.requestTxn)])

const isTurnedAround = (
  deleteRange: etcdserverpb.DeleteRangeRequest | undefined,
  txn: etcdserverpb.TxnRequest | undefined,
): boolean => {
  const ranges = opsOf(txn).flatMap(({ requestRange, requestDeleteRange }) => requestRange ?? requestDeleteRange ?? [])
  const all = [...ranges, ...comparesOf(txn), ...(deleteRange === undefined ? [] : [deleteRange])]
  return all.some(({ key, rangeEnd }) => {
    const hi = keyOf(rangeEnd)
    return hi !== '' && hi !== '\0' && hi <= keyOf(key)
  })
}

const comparesOf = (txn: etcdserverpb.TxnRequest | undefined): etcdserverpb.Compare[] =>
  txn === undefined ? [] : [...txn.compare, ...opsOf(txn).flatMap(({ requestTxn }) => requestTxn?.compare ?? [])]

const covers = ({ key, rangeEnd }: etcdserverpb.DeleteRangeRequest, sought: string): boolean => {
  const [lo, hi] = [keyOf(key), keyOf(rangeEnd)]
  if (hi === '') return sought === lo
  return sought >= lo && (hi === '\0' || sought < hi)
}
