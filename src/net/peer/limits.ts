// Limits of the links between members, and the consequence of exceeding each.

const KIB = 1024
const MIB = 1024 * KIB

export const PEER_LIMITS = {
  /**
   * Messages queued for one lane of one member. Beyond: the newest is dropped, and the member is reported as
   * unreachable.
   */
  queueMessages: 4096,
  /** The same in bytes, of the control lane ... */
  controlQueueBytes: 4 * MIB,
  /** ... and of the append lane. */
  appendQueueBytes: 64 * MIB,
  /** Bytes of messages in one batch. A larger message is sent alone. */
  batchBytes: 256 * KIB,
  /**
   * Size of a batch on an admitted lane; just below the gRPC server's limit for one connection. It
   * does not follow `--max-request-bytes`, because the log holds entries that were accepted under other members' flags.
   * Beyond: the write is refused before it is proposed.
   */
  frameBytes: 255 * MIB,
  /** Size of any other message. Up to 0.9.0 it also limits batches, unless `--max-request-bytes` is raised. */
  commonFrameBytes: 16 * MIB,
  /** Size of a lane's first frame. Anybody can send it, and it is decoded in one step. Beyond: the stream fails. */
  helloBytes: 64 * KIB,
  /** Upper bound of the bytes that a frame adds to the data of a single entry. */
  frameOverheadBytes: KIB,
  /**
   * Bytes of batches sent and not yet decoded by the receiver, on the control lane. Beyond: only heartbeats and votes
   * are sent.
   */
  controlCreditBytes: MIB,
  /** The same on the append lane. Beyond: the sender waits. */
  appendCreditBytes: 16 * MIB,
  /**
   * Bytes by which heartbeats and votes may exceed the credit. A stream that exceeds this by more than one frame is
   * ended.
   */
  urgentBytes: 4 * MIB,
  /** Forwarded proposals that wait for the member. Beyond: they are dropped, and time out at their proposer. */
  proposals: 4096,
  /** Forwarded proposals passed to the member in one turn. */
  proposalsPerTurn: 1024,
  /** Traced requests queued to be announced to one member. Beyond: dropped, and missing in their traces. */
  traced: 1024,
  /** Members that a probe names in one list. Beyond: it is ignored. */
  probeMembers: 256,
  /** Interval of pings on a lane ... */
  pingMs: 1600,
  /**
   * ... and the time without any received bytes, or with a write that makes no progress, after which it is broken,
   * unless the options set another.
   */
  silenceMs: 5000,
  /** Time after its last reply at which the receiver of a lane or a snapshot reports that bytes still arrive. */
  progressMs: 2000,
  /** Interval at which lanes are checked. */
  checkMs: 200,
  /** Delay before a broken lane is dialled again, varied by 20 %. */
  redialMs: 100,
  /** The same after a refusal that will not pass by itself. */
  refusedRedialMs: 1000,
  /** Interval at which a better route to a member is probed, while it does not respond at its listed URLs. */
  probeMs: 1000,
  /** Callbacks on one control lane. Beyond: the dial fails. */
  tunnels: 8,
  /** Bytes that a tunnel has delivered and HTTP/2 has not read: twice its window. Beyond: the connection is closed. */
  tunnelUnreadBytes: 32 * MIB,
  /** Tunnels over HTTP/1.1 that one peer port has accepted. Beyond: refused with 503. */
  httpTunnels: 256,
  /** Size of one post of such a tunnel; nginx accepts 1 MiB by default. Beyond: refused with 413. */
  tunnelPostBytes: MIB,
  /**
   * Size of the first post of such a tunnel, and of each message of a callback. They take effect only as a whole, so
   * larger ones would hide the progress of a slow link.
   */
  tunnelPieceBytes: 16 * KIB,
  /** Posts that take less time than this grow, and those that take twice as long shrink. */
  tunnelPostMs: 500,
  /** Interval at which such a tunnel is closed if it has carried nothing. */
  tunnelIdleMs: 60_000,
  /** Streams without a finished handshake. Beyond: refused with RESOURCE_EXHAUSTED. */
  nameless: 256,
  /** Members that are not in our list, but report their addresses. Beyond: refused as unknown. */
  strangers: 16,
  /** Addresses of one such member, and characters of each. Beyond: refused as unknown. */
  strangerUrls: 8,
  strangerUrlChars: 512,
  /** Members with metrics of their own since the start. Beyond: they share those of member 0. */
  measuredMembers: 256,
  /** Pending queries to one member, which accepts 1,024 streams. Beyond: `PeerUnavailable`. */
  queries: 1000,
  /** Size of replies on a lane, which are small. */
  replyBytes: 4 * MIB,
  /** Snapshots received at once, and sent at once. */
  snapshots: 4,
  /** Size of a snapshot's chunks. */
  snapshotChunkBytes: 256 * KIB,
  /** Bytes of a snapshot sent and not yet stored by the receiver. Beyond: the sender waits. */
  snapshotWindowBytes: 4 * MIB,
  /** Bytes after which the receiver reports its progress. */
  snapshotProgressBytes: MIB,
  /** Time without progress after which a snapshot transfer is aborted. */
  snapshotStallMs: 30_000,
} as const
