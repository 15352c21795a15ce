// Limits of the links to etcd members, where they differ from those among our own, and the consequence of exceeding
// each.

const MIB = 1024 * 1024

export const ETCD_LINK_LIMITS = {
  /** Size of one message, or of the entries of one append. Beyond: the stream is dialled again. */
  recordBytes: 512 * MIB,
  /** Largest Raft message at the start of a snapshot upload. Beyond: the snapshot is refused. */
  snapshotMessageBytes: 64 * MIB,
  /** Messages that wait to be posted to one member, while it has no stream. Beyond: the newest is dropped. */
  posts: 64,
  /** Maximum number of concurrent POSTs to one member. */
  postsAtOnce: 4,
  /** Largest response body that is read into memory. It does not apply to streams. */
  responseBytes: 64 * 1024,
  /** Interval at which a member that is unreachable in quorate's protocol is dialled in etcd's. */
  trialMs: 300,
  /** Interval of the probes that measure an etcd member's round-trip time and clock drift. */
  probeMs: 4000,
  /** Time for a member to make a received snapshot durable. Beyond: the transfer counts as failed. */
  snapshotResponseMs: 300_000,
} as const
