// Options and parts from which a member is built.

import type { WatchPumpOptions } from './watch-pump.ts'
import type { PeerSnapshotParts } from './snapshot/peer-snapshots.ts'
import type { AlarmSet, Membership } from '../core/apply/index.ts'
import type { AuthStore, HashPasswordSync, PasswordHasher, AuthTokenProvider } from '../core/auth/index.ts'
import type {
  MemoryAllowance,
  Backend,
  BusyPoll,
  Clock,
  EventHistory,
  LabelledMetrics,
  Logger,
  PeerNetwork,
  PlanDatabaseFile,
  Random,
  WitnessStore,
} from '../env/index.ts'
import type { Lessor } from '../core/lease/index.ts'
import type { Store } from '../core/mvcc/index.ts'
import type { raftpb } from '../proto/index.ts'
import type { AdmissionGuards } from './admission.ts'
import type { MemberObserver } from './api.ts'
import type { LogMemory } from './consensus/start-node.ts'
import type { CommitPacing } from './state/backend-committer.ts'
import type { OpenedMemberLog } from './state/bootstrap.ts'
import type { LocalClusterRecords } from './cluster/local-cluster-records.ts'
import type { CorruptionOptions } from './cluster/corruption-checks.ts'
import type { HeldVersionStorage } from './cluster/held-version.ts'
import type { HistoryStorage } from './cluster/history.ts'
import type { SlowBarrierTimes } from './inflight/read-barrier.ts'
import type { MeasuredDiskSpace } from './space-guard.ts'
import type { LoadedState } from './state/load-state.ts'
import type { SnapshotPolicy } from './state/log-snapshots.ts'
import type { ReadAllowance } from './read-budget.ts'
import type { TicketStorage } from './witness/ticket.ts'

export interface MemberOptions {
  readonly name: string
  readonly clientUrls: readonly string[]
  readonly heartbeatMs: number
  readonly electionTicks: number
  readonly preVote: boolean
  /**
   * Enables fast failover: a lost leader is replaced at once, and the best placed member leads. It takes effect only
   * while all voters have it enabled.
   */
  readonly failsOverFast: boolean
  readonly leaderPriority: number
  /** Advance the election timer after a restart: wait two ticks for an existing leader instead of a whole timeout. */
  readonly initialTickAdvance: boolean
  /** Timeout of proposals, read barriers and publications. */
  readonly requestTimeoutMs: number
  /** Largest encoded proposal, bytes. */
  readonly maxRequestBytes: number
  /** Storage quota in bytes; Infinity disables it. */
  readonly quotaBytes: number
  /** The quota as the operator gave it, for the Status response: 0 is the default, negative means none. */
  readonly quotaConfiguredBytes: number
  readonly commit: CommitPacing
  readonly snapshot: SnapshotPolicy
  /** Memory limits of the log. */
  readonly memory: LogMemory
  readonly segmentsMax: number
  readonly snapshotsMax: number
  /** Disarms NOSPACE alarms once there is room again. */
  readonly autoDisarm: boolean
  readonly autoCompaction: { readonly mode: 'periodic' | 'revision'; readonly retention: number } | undefined
  /** `major.minor.patch` of this server. */
  readonly serverVersion: string
  /** Refuse membership changes that could cost the cluster its quorum. */
  readonly strictReconfigCheck: boolean
  /** Time after which the leader removes an absent member; 0: never. */
  readonly removeAfterMs: number
  /**
   * Makes a learner a read replica, which serves reads while it lags by at most `lagMaxMs` (may be Infinity). Other
   * learners serve only what etcd's do.
   */
  readonly readReplica?: { readonly lagMaxMs: number } | undefined
  /** Memory of all large reads together. */
  readonly largeReadBytes: number
  /** Lowers `largeReadBytes` while memory is short. */
  readonly largeReadAllowance: ReadAllowance
  /** Memory for writes that wait beyond `memory.proposalBytes`. */
  readonly proposalOverflow: MemoryAllowance
  /** Collects dead buffers if they take too much memory. Cheap enough to call often. */
  readonly boundGarbage?: () => void
  readonly corruption: CorruptionOptions
  /** Interval of the leader's check whether a downgrade is complete; 0 disables it. */
  readonly downgradeCheckMs: number
  readonly watch: WatchPumpOptions
}

/** Checks credentials and issues tokens. Owned by the caller. */
export interface LoginParts {
  readonly tokens: AuthTokenProvider
  readonly hasher: PasswordHasher
  readonly hashNow: HashPasswordSync
  /** `--client-cert-auth`: without a token, the common name of the client's certificate is the user name. */
  readonly certificatesNameUsers: boolean
}

/** Read-only view of the replicated state, for metrics, monitoring and the start. */
export interface StateView {
  readonly store: Pick<Store, StoreFigure | `${'allocated' | 'inUse' | 'pending' | 'writing' | 'ahead'}Bytes`>
  readonly lessor: Pick<Lessor, 'size' | 'ids'>
  readonly alarms: Pick<AlarmSet, 'has' | 'list'>
  readonly membership: Pick<
    Membership,
    'get' | 'members' | 'isRemoved' | 'removedIds' | 'clusterVersion' | 'downgradeTarget'
  >
  readonly authStore: Pick<AuthStore, 'enabled' | 'revision' | 'isRoot' | 'user' | 'userNames'>
}

type StoreFigure = 'revision' | 'compactRevision' | 'liveKeys' | 'counts'

export interface MemberParts extends LoadedState {
  readonly openedLog: OpenedMemberLog
  readonly backend: Backend
  /** Connections to the other members. Owned by the caller, who passes their messages to `Member.receiver`. */
  readonly network: PeerNetwork<raftpb.Message>
  /** Store of the witness; undefined without `--quorate-witness`. Owned by the caller, who closes it after the member. */
  readonly witnessStore?: WitnessStore | undefined
  /** Stores the ticket for the witness; undefined without a witness or a disk. */
  readonly tickets?: TicketStorage | undefined
  readonly membershipData: (membership: Membership) => Uint8Array
  /** Plans the database file of snapshots for clients. */
  readonly planDatabaseFile: PlanDatabaseFile
  readonly clock: Clock
  readonly random: Random
  /** Keeps the event loop awake while a single reader waits for its read index; undefined disables that. */
  readonly busyPoll?: BusyPoll | undefined
  readonly logger: Logger
  /** Records automatic actions. */
  readonly eventHistory: EventHistory
  readonly metrics: LabelledMetrics
  /** Called once, when the member cannot continue and the process has to exit. */
  readonly onFatal: (error: Error) => void
  /** Called once, when the member was removed from the cluster for good. It refuses all calls; the owner closes it. */
  readonly onRemoved: () => void
  /**
   * Called when this member's data alone differs from that of all others. Resolves with true if the owner will stop it
   * soon and rebuild it.
   */
  readonly onDiffers: () => Promise<boolean>
  /** Saves the version at which the cluster is held so that etcd can return. If absent, a restart forgets it. */
  readonly versionMark?: HeldVersionStorage | undefined
  /** Keeps the name of the history. If absent, a restart finds it only in a log that has lost no entry. */
  readonly historyStorage?: HistoryStorage | undefined
  /** Reports the storage version for clients. Default: the cluster version. */
  readonly keptDatabase?: { readonly storageVersion: string | undefined } | undefined
  /** Checks cluster tokens and records removals. */
  readonly clusterFacts: LocalClusterRecords
  /** Wraps a defragmentation; must call `run` once. */
  readonly aroundDefragment: (run: () => Promise<void>) => Promise<void>
  /** Guards that may refuse a client's write, for a limit or lack of memory. */
  readonly guards: AdmissionGuards
  /** Free space on the member's disks; undefined without a disk. */
  readonly disk?: MeasuredDiskSpace | undefined
  /** Checks now whether a file that the next start needs is lost or replaced. Never rejects. */
  readonly hasLostFiles?: () => Promise<boolean>
  /** Observers of writes, called in this order. */
  readonly observers: readonly MemberObserver[]
  /** Called after linearizable readers waited long. */
  readonly onLongBarrier: (barrier: SlowBarrierTimes) => void
  /** Tokens and password hashing. */
  readonly login: LoginParts
  /** The stores and directories that are needed to send and receive Raft snapshots. */
  readonly snapshots: PeerSnapshotParts
}
