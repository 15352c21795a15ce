// The sizes at which the WAL and the store take another path. The program never changes them. They are in one object so
// that crash tests can draw them small: with these values, a short history would take only the paths for little data.

export const THRESHOLDS = {
  // --- wal/

  /**
   * A larger batch is built and written in pieces of about this size, with one sync at the end: building a piece takes a
   * few milliseconds, and the loop is free while it is written.
   */
  walPieceBytes: 1024 * 1024,
  /**
   * Maximum of bytes buffered for hard states that change only the commit index. They normally wait for the next durable
   * write; beyond this size they are written and synced.
   */
  walUnwrittenBytesMax: 64 * 1024,
  /** Once the collected entries reach this size, they are encrypted as one record. */
  sealedRecordBytes: 256 * 1024,
  /** Size with which a `RecordBuffer` starts. */
  recordBufferBytes: 64 * 1024,
  /** A buffer grown beyond this size by one huge entry is released afterwards. */
  recordBufferBytesMax: 4 * 1024 * 1024,
  /** Bytes and entries after which the next record begins a new span. One span is decoded in one turn. */
  spanBytes: 1024 * 1024,
  spanEntries: 4096,
  /** Bytes of a segment read at once. Entries are views into such blocks; adjacent entries are usually released together. */
  segmentBlockBytes: 1024 * 1024,
  /** Bytes to read ahead from the start of the last wanted record. That usually covers the record in the same read. */
  lastRecordBytes: 16 * 1024,
  /** Appends of this size gain nothing from zeros, which would only double the bytes written. */
  largeAppendBytes: 512 * 1024,

  // --- values/

  /** Bytes that are read, written or freed in one call: less than a millisecond of work. */
  ioCallBytes: 1024 * 1024,
  /** Dead bytes between two records up to which one read covers both. */
  gapBytesMax: 128 * 1024,
  /**
   * A file is full at this many records. Its catalogue row has a bit per record and is written often, so must stay small.
   */
  fileRecords: 8192,
  /** A file is full when its index has this size. This bounds the memory of a start, which reads each index whole. */
  fileIndexBytes: 4 * 1024 * 1024,
  /** Rows that a view looks up at once, and hint bytes in a slice: about a millisecond of work each. */
  viewStepRows: 1024,
  hintSliceBytes: 128 * 1024,
  /** Most read calls for one group of rows (see `#pieces` of locators.ts). */
  runsMax: 8,
  /** Bounds of the bytes that one batch moves. It exceeds the lower one only to catch up with the writers. */
  moveBytesMin: 2 * 1024 * 1024,
  moveBytesMax: 32 * 1024 * 1024,
  /** A batch is synced in parts only if it is larger. */
  syncPartBytesMin: 768 * 1024,
}
