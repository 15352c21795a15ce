// The memory of the process that runs a server.

import type { WaitingCallMemory } from './waiting-call-memory.ts'

/** Memory that has not been used for one to two of these periods is given back. */
export const IDLE_MEMORY_PERIOD_MS = 10_000

/** Fraction of a memory limit that is set aside for garbage in V8's old generation. */
export const GARBAGE_PART = 1 / 16

export interface ProcessMemory {
  /** Bytes beyond which the system kills the process. */
  readonly availableBytes: number
  readonly source: 'cgroup' | 'machine'
  /** Bytes of long-lived objects beyond which V8 ends the process. Fixed when it starts. */
  readonly heapLimitBytes: number
  /** Fraction of both limits that one server uses by default: less than 1 beside other servers or a host program. */
  readonly share: number
  residentBytes(): number
  /** Reads `availableBytes` and `source` again: a cgroup's limit can change. */
  readonly refresh?: () => void
  /**
   * Collects dead buffers if there are too many. Cheap enough to call often. Absent if the server shares its process, as
   * when it is embedded.
   */
  readonly boundGarbage?: () => void
  /**
   * Returns freed memory to the system. Called every `IDLE_MEMORY_PERIOD_MS`, with the bytes that the server is using.
   * Absent if the server shares its process, as when it is embedded.
   */
  readonly giveBack?: (heldBytes: number) => void
}

/** The memory budget of one buffer or cache. It varies with how much the server's other buffers use. */
export interface MemoryAllowance {
  /**
   * Reports whether the buffer may grow by `addedBytes`; 0 asks whether it may keep its current size. The buffer must
   * add the bytes to its own count in the same event-loop turn.
   */
  fits(addedBytes: number): boolean
  /** Stricter `fits` for optional bytes: true only if no cache has to shrink, and nobody has claimed the memory. */
  isFree?(addedBytes: number): boolean
  /** Counts the memory of calls that wait for space in this buffer. */
  readonly waitingRoom?: WaitingCallMemory
}
