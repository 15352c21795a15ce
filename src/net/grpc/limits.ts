// Limits of gRPC calls, in addition to those of HTTP/2.

export const GRPC_LIMITS = {
  /** Bytes queued for one stream above which `send` returns false ... */
  highWaterBytes: 1024 * 1024,
  /** ... and at or below which `onDrain` follows. */
  lowWaterBytes: 256 * 1024,
  /** Bytes of incomplete requests on one connection. Beyond: the call that brings more ends with RESOURCE_EXHAUSTED. */
  partialRequestBytes: 256 * 1024 * 1024,
  /** Size above which a unary request needs a reservation (large-requests.ts). */
  largeRequestBytes: 16 * 1024,
  /** While calls keep fewer bytes of such requests, one more is admitted like a stream. Beyond, it is refused sooner. */
  fewKeptBytes: 1024 * 1024,
  /** First window of a stream on a server with such reservations: the most that a waiting request has sent ... */
  firstWindowBytes: 64 * 1024,
  /**
   * ... unless its connection has a raised window (raised-windows.ts). Those may fill the memory for incomplete requests
   * up to this part. Beyond: a large request takes two round trips.
   */
  raisedPart: 1 / 2,
  /** Part of such a server's memory for incomplete requests that large ones may take if they cannot wait. */
  unpacedPart: 3 / 4,
  /** Time after which an incomplete request loses its reservation to those that wait. */
  uploadMs: 1000,
  /** Estimated memory of an idle connection, and of an idle streaming call. */
  connectionBytes: 32 * 1024,
  streamBytes: 3 * 1024,
  /** Size of one response, as in etcd. Beyond: the call ends with RESOURCE_EXHAUSTED. */
  sendBytes: 2 ** 31 - 1,
  /** Longest text of a status; the rest is cut. Clients accept header lists of at least 16 KiB. */
  statusTextBytes: 8192,
  /** Precision of deadlines. */
  deadlineTickMs: 10,
  /** Deadlines of one tick that fire in one turn. */
  deadlinesPerTurn: 1024,
} as const
