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
  /** Requests that wait on one stream, and the bytes of their keys. Beyond: it ends with "too many requests". */
  streamRequests: 65_536,
  streamRequestBytes: 16 * MIB,
  /** Watchers of all clients. Beyond: a stream that asks for another ends with "too many requests". */
  watchers: 200_000,
  /** Responses that a watch stream has not taken. Beyond: its watchers pause, and later continue from history. */
  unreadBytes: 4 * MIB,
  /** Paused watchers of one stream that catch up at a time. The others wait. */
  catchingUp: 4,
  /** Cached ranges. Beyond: the oldest are dropped. Leased keys have the same bounds; further ones are not leased. */
  cacheEntries: 2048,
  cacheBytes: 64 * MIB,
  /** Age of a cached range, from the start of its read. Beyond: the cluster is asked again. */
  cacheAgeMs: 1000,
} as const
