// Limits of the HTTP/2 server, and the consequence of exceeding each.

export const HTTP2_LIMITS = {
  /**
   * Bytes that a client may send on one stream before they are consumed (our SETTINGS_INITIAL_WINDOW_SIZE). Beyond:
   * RST_STREAM, FLOW_CONTROL_ERROR.
   */
  streamWindowBytes: 1024 * 1024,
  /** The same for a whole connection; the most that etcd's grows to. Its credit returns as the bytes are read. */
  connectionWindowBytes: 16 * 1024 * 1024,
  /** Largest frame accepted. Beyond: GOAWAY, FRAME_SIZE_ERROR. */
  frameBytes: 16_384,
  /** Size of the header table for the client's blocks. Beyond: GOAWAY, COMPRESSION_ERROR. */
  headerTableBytes: 4096,
  /** Header fields of a request, counted as in RFC 9113, 6.5.2. Beyond: RST_STREAM, ENHANCE_YOUR_CALM. */
  headerListBytes: 64 * 1024,
  /** A compressed header block with all its CONTINUATION frames. Beyond: GOAWAY, ENHANCE_YOUR_CALM. */
  headerBlockBytes: 64 * 1024,
  /** CONTINUATION frames of one block. Beyond: GOAWAY, ENHANCE_YOUR_CALM. */
  continuationFrames: 64,
  /**
   * Open streams of a connection, whatever is configured. Beyond: RST_STREAM, REFUSED_STREAM, after which clients retry
   * elsewhere.
   */
  openStreams: 250_000,
  /**
   * Burst of useless frames between two useful ones (SETTINGS, PING, PRIORITY, unknown frames, empty DATA,
   * WINDOW_UPDATE, and frames of streams that were never opened) ...
   */
  idleFrames: 10_000,
  /** ... and the rate of further ones per second. Beyond: GOAWAY, ENHANCE_YOUR_CALM. */
  idleFramesPerSecond: 100,
  /** Each useful frame adds one to that burst, up to this size: four for each stream that can be open. */
  earnedIdleFrames: 1_000_000,
  /** Age up to which the cancellation of an unanswered stream is rapid. */
  rapidResetMs: 100,
  /** Burst of streams that a client may cancel rapidly, or make the server reset ... */
  resetBurst: 20_000,
  /** ... and the rate of further ones per second. Beyond: GOAWAY, ENHANCE_YOUR_CALM ("rapid reset"). */
  resetsPerSecond: 2000,
  /** Cost of a reset caused by the client's own error, in resets. */
  errorResetCost: 10,
  /**
   * Bytes of responses in memory, without the largest one, that wait for a client to open its windows. Beyond: calls
   * that may have large responses wait. Beyond it without the responses of such calls: new streams get REFUSED_STREAM.
   */
  queuedBytes: 128 * 1024 * 1024,
  /** Streams with at most this many queued bytes go first; larger ones get one frame after each such amount. */
  smallBytes: 64 * 1024,
  /** Part of the client's connection window that only small responses use, unless the client waits for its use. */
  reservedWindowBytes: 4096,
  /** Bytes of large responses that one connection writes before the next one may write. */
  sliceBytes: 256 * 1024,
  /**
   * Unanswered pulls of a connection's large sources, and pulls of its small ones per turn. Beyond: the others wait.
   */
  pulls: 8,
  /** Pulled bytes of a connection that wait for windows. Beyond: no source is pulled. */
  pulledBytes: 32 * 1024 * 1024,
  /**
   * Output of a TLS connection that may follow a write before it is reported. Node.js reports such writes a turn later
   * at best, so one at a time would limit a connection to 64 KiB in a turn ...
   */
  aheadBytes: 768 * 1024,
  /**
   * ... unless a write has taken this long within the last second: small responses would then wait behind that output.
   */
  slowWriteMs: 100,
  /** Time after which the next output acknowledges a bandwidth probe of grpc-go; without output the next check does. */
  probeHoldMs: 50,
  /** Received bytes of a connection that wait to be read. Beyond: its socket is paused until half of them are read. */
  unreadBytes: 256 * 1024,
  /**
   * Bytes of responses that wait for a client's socket. Beyond: the connection is not read until the client takes some.
   */
  outputBytes: 1024 * 1024,
  /**
   * Output buffers of 64 KiB kept for the next turn: one for each connection with output in the same turn. Beyond: each
   * turn allocates new ones, which count as V8's external memory and trigger collections. (1000 watchers over 100
   * connections, with 64 buffers kept: nine full collections a second, a fifth of all time.)
   */
  pooledBuffers: 512,
  /** Chunks of up to half this size share memory blocks of this size; keeping one chunk keeps its whole block alive. */
  sharedBytes: 16 * 1024,
  /** Bytes written to one socket per turn; the rest follows in the next turn, after the other connections. */
  turnBytes: 1024 * 1024,
  /**
   * Time after which a socket that takes none of the waiting bytes is closed, and a stream with a lazy source is reset
   * whose window stays closed.
   */
  stalledWriteMs: 120_000,
  /** The same for every stream with queued bytes, while the output of all connections is at its limit ... */
  stalledShortMs: 10_000,
  /** ... and `queuedBytes` at that limit, for the responses of calls that can wait. */
  queuedShortBytes: 256 * 1024,
  /**
   * Time after which a connection is closed that has sent its preface but no SETTINGS, or an unfinished header block.
   * grpc-go waits as long for SETTINGS.
   */
  settingsTimeoutMs: 120_000,
  /**
   * Time between the first GOAWAY and the one that fixes the last stream, so that the client sees the first one (RFC
   * 9113, 6.8).
   */
  goAwayProbeMs: 1000,
  /**
   * Time for which a finished connection is still read and its bytes are dropped: otherwise the client's system could
   * discard our last frames.
   */
  lingerMs: 1000,
  /** Interval at which the two timeouts above are checked. */
  checkPeriodMs: 5000,
  /** Calls of a lost connection that are canceled in one turn. */
  lostStreamsPerSlice: 1024,
  /** Number of closed streams whose end is remembered, to distinguish late frames of the peer from invalid ones. */
  closedStreams: 256,
} as const
