// Bounds of the proxy, and the consequence of reaching each.

const MIB = 1024 * 1024

export const PROXY_LIMITS = {
  /** One message of a client. Beyond: RESOURCE_EXHAUSTED. */
  requestBytes: 4 * MIB,
  /** A header that is passed on: a longer one could end a connection that all clients share. Beyond: refused. */
  headerBytes: 8192,
  /** Unary calls that wait for the cluster, and the bytes of their requests. Beyond: "too many requests". */
  calls: 65_536,
  callBytes: 256 * MIB,
  /** Ranges and transactions that are under way or unread. Beyond: they count for their connection ... */
  commonCalls: 256,
  /** ... with the expected size of their responses, from `smallBytes` to `windowBytes` each. Beyond: they wait. */
  admittedBytes: 64 * MIB,
  smallBytes: 16 * 1024,
  /** Flow-control window of a call. Larger responses count below. */
  windowBytes: MIB / 4,
  /** Most that the window of one large response grows, and that of a stream, while half of `responseBytes` is free. */
  readAheadBytes: 16 * MIB,
  streamWindowBytes: 4 * MIB,
  /** Memory of large responses. Beyond: those that must be gathered wait at their member. */
  responseBytes: 128 * MIB,
  /** Large responses under way. Beyond: a read waits, and is sent again ... */
  largeReads: 1024,
  /** ... which leaves room for calls that cannot be repeated. Beyond: "too many requests". */
  largeResponses: 2048,
  /** While more are under way, or one waits for memory, those not read for `unreadMs` fail. */
  unreadResponses: 64,
  unreadMs: 10_000,
  /** Requests that wait on one stream, and the bytes of their keys. Beyond: it ends with "too many requests". */
  streamRequests: 65_536,
  streamRequestBytes: 16 * MIB,
  /** Watchers of all clients. Beyond: a stream that asks for another ends with "too many requests". */
  watchers: 200_000,
  /** Unanswered create requests of one stream to a member: as much as its window takes. Beyond: the others wait. */
  openingBytes: MIB,
  /** Leases whose renewal is under way on one stream. Beyond: they wait where a client that leaves takes them back. */
  renewals: 32_768,
  /** Watchers that are created, served or started again in one turn; each KiB of events counts as one more. */
  watchersPerTurn: 2048,
  /** Tokens whose user is known, and the size of each with its name. Beyond: watchers share only within their token. */
  logins: 32_768,
  loginBytes: 1024,
  /** Several revisions in one watch response. Beyond: it is split, since gRPC clients accept 4 MiB by default. */
  joinedBytes: 2 * MIB,
  /** Responses that a watch stream has not taken. Beyond: its watchers pause, and later continue from history. */
  unreadBytes: 4 * MIB,
  /** Paused watchers of one stream that catch up at a time. The others wait. */
  catchingUp: 4,
  /** Cached ranges. Beyond: the oldest are dropped. Leased keys have the same bounds; further ones are not leased. */
  cacheEntries: 2048,
  cacheBytes: 64 * MIB,
  /** One cached range. Beyond: it is passed on in pieces instead. */
  cacheEntryBytes: 8 * MIB,
  /** Age of a cached range, from the start of its read. Beyond: the cluster is asked again. */
  cacheAgeMs: 1000,
} as const
