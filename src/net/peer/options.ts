// Options and interface of the links between members.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import type { ClusterId, MemberId, Origin } from '../../base/index.js'
import type {
  Clock,
  LabelledMetrics,
  Logger,
  PeerNetwork,
  PeerReceiver,
  Random,
  Rank,
  Service,
} from '../../env/index.js'
import type { quoratepeer, raftpb } from '../../proto/index.js'
import type { Sockets } from '../sockets.js'
import type { PeerDialTls } from '../tls/peer-tls.js'

/** Kinds of log entries that a member applies. Releases skip entries that they do not know. */
export type KnownEntries = Pick<quoratepeer.HelloAck, 'hasAccounts' | 'hasDowngrades'>

/** The gRPC server of the peer port. */
export interface TunnelServer {
  /** Takes ownership of `socket`. */
  accept(socket: Socket): void
}

/** State of the link to one other member. */
export interface LinkReport {
  readonly id: MemberId
  readonly isEtcd: boolean
  /** Set when messages travel in both directions. */
  readonly works: boolean
  /** Reason why this member cannot dial the listed URLs of the other one; empty when it can, or has not tried yet. */
  readonly dialError: string
  /** For an etcd member: reason why the tunnel may not reach it once it runs quorate; empty when nothing shows one. */
  readonly tunnelError?: string
  /** Route in use instead of the listed URLs: another URL, or `callback`. Empty without one. */
  readonly detour: string
  /**
   * URL at which the other member has dialled this one; empty for a listed one that it does not name, undefined for
   * none.
   */
  readonly dialedAt: string | undefined
  /** Set when the other member refuses this one because another process has its ID, or one is known to have had it. */
  readonly isDuplicate: boolean
  /** Origin of the other member, if it differed from this one's at their last handshake. */
  readonly otherOrigin?: Origin
}

/**
 * The process at a peer URL: this one, another one with its member ID, another member of the cluster, any etcd, or none
 * of these.
 */
export type Occupant = 'self' | 'twin' | 'member' | 'etcd' | 'nobody'

/** Facts about the links, for operators and for a member that has moved. */
export interface LinkSurvey {
  links(): readonly LinkReport[]
  /** Dials `url`. After finding a twin, this member is reached only at its listed URLs. Never rejects. */
  occupantOf(url: string): Promise<Occupant>
}

export interface PeerNetworkOptions {
  readonly memberId: MemberId
  readonly clusterId: ClusterId
  /** `major.minor.patch`. */
  readonly serverVersion: string
  /** The oldest cluster version that this server can join. */
  readonly minClusterVersion: string
  /** URLs at which other members reach this one. */
  readonly peerUrls: readonly string[]
  /** Returns URLs to try for a member that does not respond at its listed ones. */
  readonly otherUrlsOf?: ((id: MemberId) => readonly string[]) | undefined
  /** Tells whether a member must not return with a blank log. Without it, handshakes do not say. */
  readonly hasServed?: (id: MemberId) => boolean
  /** Members of different origins refuse each other. Default: unknown. */
  readonly origin?: Origin
  /** Called at each such refusal, on both sides. `hasServed` is the other member's word about this one. */
  readonly onOtherOrigin?: (id: MemberId, origin: Origin, hasServed: boolean) => void
  /** Time in which a member has to take a connection; for its response it has `readTimeoutMs`. */
  readonly dialTimeoutMs: number
  /** Time without a frame of the other member after which a link is broken; default `PEER_LIMITS.silenceMs`. */
  readonly readTimeoutMs?: number
  /** Time with a blocked write after which a link is broken; default `PEER_LIMITS.silenceMs`. */
  readonly writeTimeoutMs?: number
  /** Local IP address for dialling other members; default: the system's choice. */
  readonly localAddress?: string | undefined
  /** Whether this member takes part in fast failover. */
  readonly failsOverFast?: boolean
  readonly rank?: Rank
  /** Lowers `PEER_LIMITS.appendQueueBytes`. */
  readonly queueBytes?: number
  readonly sockets?: Sockets | undefined
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly metrics: LabelledMetrics
  /** TLS for members with secure URLs; without it they cannot be dialled. */
  readonly tls?: PeerDialTls | undefined
  /** Returns the TLS options for an HTTPS request to an etcd member. Called for every request. */
  readonly requestOptions?: (() => RequestOptions) | undefined
  /**
   * Tells whether a member that applies only these kinds of entries may take part in the cluster now; default: always.
   */
  readonly isEnough?: (known: KnownEntries) => boolean
  /**
   * Called when another member proposes a request of a traced call. Frozen; may share memory with other received data.
   */
  readonly onTraced?: ((request: quoratepeer.TracedRequest) => void) | undefined
}

export interface RaftNetwork extends PeerNetwork<raftpb.Message> {
  /**
   * Announces a request of a traced call to all peers, ahead of messages that are sent later. May be lost; older
   * releases ignore it. Frozen.
   */
  sendTraced(request: quoratepeer.TracedRequest): void
  /**
   * Services for other members, for the gRPC server of the peer port, which must accept `PEER_LIMITS.commonFrameBytes`.
   * They respond `not-ready` until `open`.
   */
  readonly services: readonly Service[]
  /**
   * Handles requests of etcd members, below `/raft` on the peer port; false for other paths. Missing in networks
   * without etcd members.
   */
  readonly respond?: (request: IncomingMessage, response: ServerResponse) => boolean
  /** Bytes of messages that wait for their lanes. */
  readonly queuedBytes?: number
  /** State of the links; undefined in networks without peer ports. */
  readonly survey?: LinkSurvey
  /**
   * Starts delivering messages to `receiver`, and dialling. Called once. With `server`, which has `services`, it calls
   * back members that cannot dial this one.
   */
  open(receiver: PeerReceiver<raftpb.Message>, server?: TunnelServer): void
}
