// Limits of the links to etcd members, where they differ from those among our own, and the consequence of exceeding
// each.

const MIB = 1024 * 1024

export const ETCD_LINK_LIMITS = {
  /** Size of one message, or of the entries of one append. Beyond: the stream is dialled again. */
  recordBytes: 512 * MIB,
  /** Size of the message in front of a snapshot. Beyond: the snapshot is refused. */
  snapshotMessageBytes: 64 * MIB,
  /** Messages that wait to be posted to one member, while it has no stream. Beyond: the newest is dropped. */
  posts: 64,
  /** Posts under way to one member. */
  postsAtOnce: 4,
  /** Size of a response that is read, without streams. */
  responseBytes: 64 * 1024,
  /** Interval at which a member is dialled whose protocol is not known. */
  trialMs: 300,
  /** Interval of the round trips that are measured. */
  probeMs: 4000,
  /** Time for a member to make a received snapshot durable. Beyond: the transfer counts as failed. */
  snapshotResponseMs: 300_000,
} as const
