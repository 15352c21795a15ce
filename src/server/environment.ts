// Dependencies of a server on the process that runs it.

import type { LookupHost, ServerConfig } from './config/index.js'
import type { MemberId } from '../base/index.js'
import type {
  BackendDirectories,
  BusyPoll,
  CallGate,
  Clock,
  FileSystem,
  LogProvider,
  Logger,
  Profiler,
  Random,
  Resolver,
  Service,
} from '../env/index.js'
import type { Directories } from '../host/index.js'
import type { Member, MemberOptions, MemberParts } from '../member/index.js'
import type { MetricsRegistry } from '../telemetry/metrics/index.js'
import type { PeerNetworkOptions, RaftNetwork, Sockets } from '../net/index.js'
import type { Bcrypt } from '../core/auth/index.js'
import type { DiskStoreOptions } from '../storage/index.js'
import type { FetchPage } from './bootstrap/existing-cluster.js'
import type { MemoryBudget } from './memory/memory-budget.js'
import type { MachineFacts } from './start-report.js'

/** Storage of a member's state. */
export interface StateStorage {
  readonly stores: BackendDirectories
  readonly log: LogProvider
}

/** Connects members of one process, without their peer ports. */
export interface ProcessPeers {
  /** Returns this member's end of the links. `onTraced`: see `PeerNetworkOptions`. */
  connect(id: MemberId, onTraced?: PeerNetworkOptions['onTraced']): RaftNetwork
  /** Registers the service that answers this member's peer queries. */
  answer(id: MemberId, queries: Service): void
  /** Replaces the HTTP endpoints of the peer ports. Without it no member can join. */
  readonly fetchPage?: FetchPage
}

/** Gives a simulation access to the member of a server. */
interface MemberHooks {
  /** Returns the parts and options from which the member is built. */
  adjust(parts: MemberParts, options: MemberOptions): [MemberParts, MemberOptions]
  /** Delays the start of consensus. The member is already connected. */
  beforeOpen(member: Member): Promise<void>
}

/** Reads archives of `quorate backup`, and records restores in them. */
export interface Archives {
  /**
   * Returns a text that changes whenever the files at `from`, a directory or a URL, do; empty without any.
   * @throws Error if they cannot be listed
   */
  contentOf(from: string): Promise<string>
  /**
   * Saves the state that `source` names as a snapshot file, with a revision above all that clients can have seen.
   * Returns the archived revision. `checkEnd` gets the time up to which the archive is
   * complete, before anything is written, and may throw.
   * @throws Error if a part that it needs is missing or corrupt
   */
  saveState(
    source: Pick<ServerConfig, 'restoreFrom' | 'restoreToTimeMs' | 'encryptionKeys'>,
    path: string,
    env: Pick<ServerEnvironment, 'fs' | 'logger'>,
    checkEnd: (endMs: number) => void,
  ): Promise<number>
  /**
   * Tells whether a cluster was restored from the archive under this --quorate-restore-id.
   * @throws Error if the files cannot be listed
   */
  hasOrder(from: string, id: string): Promise<boolean>
  /**
   * Records the ID durably. Idempotent; changes neither `contentOf` nor any state of the archive.
   * @throws Error if it cannot be written
   */
  recordOrder(from: string, id: string): Promise<void>
}

export interface ServerEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly busyPoll: BusyPoll | undefined
  readonly fs: FileSystem
  /** Storage that replaces the files in the data directory. */
  readonly storage?: StateStorage
  readonly peers?: ProcessPeers
  readonly memberHooks?: MemberHooks
  /** Replacements for the parts that have threads or a clock of their own: the network, LevelDB and bcrypt. */
  readonly sockets?: Sockets
  readonly openCatalogue?: DiskStoreOptions['openCatalogue']
  readonly bcrypt?: () => Promise<Bcrypt>
  /** Wraps the gate of the clients' calls. */
  readonly outerGate?: (gate: CallGate) => CallGate
  readonly directories: Directories
  readonly lookup: LookupHost
  readonly resolver: Resolver
  readonly machine: MachineFacts
  readonly memory: MemoryBudget
  readonly logger: Logger
  readonly metrics: MetricsRegistry
  /** Loads the reader of archives for `--quorate-restore-from`. Without it the flag is refused. */
  readonly archives?: () => Promise<Archives>
  /** Loads the profiler for `--enable-pprof`. Without it the flag has no effect. */
  readonly loadProfiler?: () => Promise<Profiler>
  /** Limit of the process's open files, which bounds the number of client connections. */
  readonly openFilesMax: number
  /** Aborts a start. */
  readonly signal?: AbortSignal | undefined
  /** Called when the server cannot continue: the process has to exit at once, without further writes to the disk. */
  readonly onFatal: (error: Error) => void
  /**
   * Called when the member was removed from its cluster: the server has to be closed, and the process exits
   * successfully.
   */
  readonly onRemoved: () => void
  /**
   * Called when the server has closed to install a snapshot: a new one has to be opened on its data directory, and
   * nothing may keep the old one in memory.   */
  readonly onReopen: () => void
  /** Delays `onFatal` of a removed member that has closed and should rejoin at its next start. Never rejects. */
  readonly beforeRejoin?: () => Promise<void>
}
