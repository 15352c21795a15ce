// Limits of gRPC calls, in addition to those of HTTP/2.

export const GRPC_LIMITS = {
  /** A stream's `send` returns false when more bytes than this are queued. */
  highWaterBytes: 1024 * 1024,
  /** After `send` has returned false, `onDrain` is called when the stream's queue has shrunk to this size. */
  lowWaterBytes: 256 * 1024,
  /** Limit of incomplete requests on one connection. A call that exceeds it ends with RESOURCE_EXHAUSTED. */
  partialRequestBytes: 256 * 1024 * 1024,
  /** Size above which a unary request must reserve memory (large-requests.ts). */
  largeRequestBytes: 16 * 1024,
  /**
   * Long-lived calls keep their requests in memory. Up to this total, a large one passes the same memory check as a new
   * stream. Above it, a stricter check applies.
   */
  fewKeptBytes: 1024 * 1024,
  /**
   * Initial stream window on a server that limits large requests. While a request waits for memory, its client can send
   * only this much of it.
   */
  firstWindowBytes: 64 * 1024,
  /**
   * Connections get a larger initial window (initial-window-tuner.ts) only until this fraction of the memory for
   * incomplete requests is used. On other connections a large request takes two round trips.
   */
  raisedPart: 1 / 2,
  /** Fraction of the memory for incomplete requests that may go to large ones which flow control does not hold back. */
  unpacedPart: 3 / 4,
  /** Estimated memory of an idle connection, and of an idle streaming call. */
  connectionBytes: 32 * 1024,
  streamBytes: 3 * 1024,
  /** Largest response, as in etcd. A larger one ends the call with RESOURCE_EXHAUSTED. */
  sendBytes: 2 ** 31 - 1,
  /** Longest text of a status; the rest is cut. Clients accept header lists of at least 16 KiB. */
  statusTextBytes: 8192,
  /** Precision of deadlines. */
  deadlineTickMs: 10,
  /** Maximum number of deadlines that fire in one turn of the event loop; the rest follow in later turns. */
  deadlinesPerTurn: 1024,
} as const
