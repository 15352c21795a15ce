// The memory of the process that runs a server.

import type { WaitingRoom } from './waiting-room.js'

/** Memory that has not been used for one to two of these periods is given back. */
export const UNUSED_MS = 10_000

export interface ProcessMemory {
  /** Bytes beyond which the system kills the process. */
  readonly availableBytes: number
  readonly source: 'cgroup' | 'machine'
  /** Bytes of long-lived objects beyond which V8 ends the process. Fixed when it starts. */
  readonly heapLimitBytes: number
  /** Part of both that one server takes by default: less than 1 beside other servers or a host program. */
  readonly share: number
  residentBytes(): number
  /** Reads `availableBytes` and `source` again: a cgroup's limit can change. */
  readonly refresh?: () => void
  /**
   * Collects garbage if dead buffers may exceed `bytesMax`, or the process grows beyond `residentBytesMax`. Cheap enough
   * to call often. Absent in a shared process.
   */
  readonly boundDeadBuffers?: ((bytesMax: () => number, residentBytesMax: () => number) => void) | undefined
  /**
   * Returns freed memory to the system. Called every `UNUSED_MS`, with the bytes that the server holds on purpose.
   * Absent in a shared process.
   */
  readonly giveBack?: ((heldBytes: number) => void) | undefined
}

/** Memory that a buffer may hold beside the other buffers of its server. It changes with what those hold. */
export interface Allowance {
  /**
   * Reports whether the buffer may add `addedBytes` to what it has counted; 0 asks whether it may keep that. It must
   * count them in the same turn.
   */
  fits(addedBytes: number): boolean
  /** Like `fits`, for bytes that only save time: no cache has to shrink for them, and nobody has claimed them. */
  isFree?(addedBytes: number): boolean
  /** Memory of the calls that wait for this buffer. */
  readonly waitingRoom?: WaitingRoom
}
