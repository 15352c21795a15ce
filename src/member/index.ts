export type {
  MemberAuthApi,
  MemberObserver,
  MemberClusterApi,
  DowngradeApi,
  DowngradeOutcome,
  HashKvResponse,
  ResponseWithHeader,
  JoinRequest,
  PeerCredentials,
  LeaseTimeToLive,
  MemberAddOutcome,
  MemberApi,
  LocalMemberStatus,
  MembersOutcome,
  ProposalWaiter,
  ReadWaiter,
  MemberReplacement,
  ReportActivity,
  ResultWaiter,
  ClientSnapshotBlob,
  WatchRequests,
} from './api.js'
export type { ApplyOutcome } from '../core/apply/index.js'
export type { WatchSink } from '../core/mvcc/index.js'
export { type KindDurations, RequestDurations, requestTypeLabel } from './inflight/request-durations.js'
export { type SlowBarrierTimes, readWaiterFor } from './inflight/read-barrier.js'

export type { CapturedState } from './state/backend-committer.js'
export {
  type FirstStart,
  type InitialMember,
  type OpenedMemberLog,
  createRestoredLog,
  initialMembers,
  positionAfterBootstrap,
  startLog,
} from './state/bootstrap.js'
export { quorumOf } from './consensus/connectivity.js'
export type { HeldVersionStorage } from './cluster/held-version.js'
export { DataInconsistent } from './cluster/corruption-checks.js'
export { joinWaitCode } from './cluster/joins.js'
export { type HistoryStorage, historyOfLog } from './cluster/history.js'
export { isPublishedVoter } from './cluster/published-voters.js'
export { VersionTooLow } from './cluster/cluster-version.js'
export { forceNewCluster, withoutInterruptedForce } from './state/force-new-cluster.js'
export {
  type DatabaseWrite,
  type WrittenEtcdDatabase,
  asCompletedStore,
  writeDatabaseForEtcd,
} from './snapshot/written-etcd-database.js'
export { type LoadedState, type LoadOptions, loadState } from './state/load-state.js'
export { Member } from './member.js'
export type { LoginParts, MemberOptions, MemberParts } from './member-parts.js'
export { tokenOf } from './auth-calls.js'
export { queryStatus, readQueryStatus } from './cluster/query-status.js'

export { type IncomingDatabaseFile, SnapshotUnusable } from './snapshot/snapshot-store-writer.js'
export { buildStore } from './snapshot/copied-store.js'
export { ClientSnapshotEnded, databaseBuckets } from './snapshot/client-snapshots.js'

export type { IndexBuilder } from './snapshot/store-build.js'
export {
  type LogHasEntriesAfter,
  type OpenStore,
  SnapshotLost,
  appliedIndexOf,
  catchUpStore,
  logStartMax,
  openNewestStore,
  completeStore,
  isSamePoint,
  receivedPointOf,
} from './snapshot/stores.js'
export { SwitchedBackend } from './snapshot/switched-backend.js'
export {
  type LocalClusterRecords,
  type SurvivingLogExtent,
  type RemovalCause,
  asSuccessor,
  parseRemovalCause,
} from './cluster/local-cluster-records.js'
export type { MeasuredDiskSpace, DiskShortage } from './space-guard.js'
export { SnapshotSpace } from './snapshot/snapshot-space.js'
export { type LogEnd, asLogEnd, hasAllAcknowledgedBy, logEndOf } from './state/log-end.js'
export type { AdmissionGuard } from './admission.js'
export { votersNeededForPromotion } from './cluster/reconfig-checks.js'
export { countConnectedSince } from './consensus/connectivity.js'
export { voidRecord } from './witness/record.js'
export type { TicketStorage } from './witness/ticket.js'
