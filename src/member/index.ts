export type {
  MemberAuthApi,
  MemberObserver,
  MemberClusterApi,
  DowngradeApi,
  DowngradeOutcome,
  HashKvResponse,
  Headed,
  JoinRequest,
  LeaseTimeToLive,
  MemberAddOutcome,
  MemberApi,
  OwnStatus,
  MembersOutcome,
  ProposalWaiter,
  ReadWaiter,
  Replacement,
  ReportActivity,
  ResultWaiter,
  ClientSnapshotBlob,
  WatchRequests,
} from './api.js'
export type { ApplyOutcome } from '../core/apply/index.js'
export type { WatchSink } from '../core/mvcc/index.js'
export { type KindDurations, RequestDurations, kindOf } from './inflight/request-durations.js'
export type { LongBarrier } from './inflight/read-barrier.js'

export type { Capture } from './state/backend-committer.js'
export {
  type FirstStart,
  type InitialMember,
  type Started,
  createRestoredLog,
  initialMembers,
  pointAfter,
  startLog,
} from './state/bootstrap.js'
export { quorumOf } from './consensus/connectivity.js'
export type { VersionMark } from './cluster/held-version.js'
export { DataInconsistent } from './cluster/corruption-checks.js'
export { isServedVoter } from './cluster/served-voters.js'
export { VersionTooLow } from './cluster/cluster-version.js'
export { isLowerVersion } from './cluster/version-rules.js'
export { forceNewCluster, withoutUnfinished } from './state/force-new-cluster.js'
export { type DatabaseWrite, type LeftDatabase, asCompleted, leaveDatabase } from './snapshot/left-database.js'
export { type LoadedState, type LoadOptions, loadState } from './state/load-state.js'
export { Member } from './member.js'
export type { LoginParts, MemberOptions, MemberParts } from './member-parts.js'
export { tokenOf } from './auth-calls.js'
export { queryStatus, readQueryStatus } from './cluster/query-status.js'

export { type DatabaseReceipt, SnapshotUnusable } from './snapshot/arriving-rows.js'
export { buildStore } from './snapshot/copied-store.js'
export { ClientSnapshotEnded, databaseBuckets } from './snapshot/client-snapshots.js'

export type { IndexBuilder } from './snapshot/store-build.js'
export {
  type LogReaches,
  type OpenStore,
  SnapshotLost,
  appliedIndexOf,
  catchUpStore,
  logStartMax,
  openNewest,
  completeStore,
  isSamePoint,
  receivedPointOf,
} from './snapshot/stores.js'
export { SwitchedBackend } from './snapshot/switched-backend.js'
export type { ClusterFacts, KeptLog, RemovalCause } from './cluster/cluster-facts.js'
export type { DiskRoom, DiskShortage } from './space-guard.js'
export { SnapshotSpace } from './snapshot/snapshot-space.js'
export { type LogEnd, asLogEnd, covers, logEndOf } from './state/log-end.js'
export type { Guard } from './admission.js'
export { votersToPromote } from './cluster/reconfig-checks.js'
export { countConnectedSince } from './consensus/connectivity.js'
