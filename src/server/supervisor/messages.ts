// Messages between a program and its member's process, over Node's IPC channel. The program sends one `MemberSetup`,
// and the process sends a `Standing` whenever that changes. The end of the channel stops the process, however the
// program has ended.

import type { Certificates } from './certificates.ts'

/** The options that a member runs with, as text by name. It has `peers` exactly if the member belongs to a cluster. */
export type Settings = Readonly<Record<string, string>>

export interface MemberSetup {
  /** The server's flags. They are sent by IPC because every user of the machine can read a command line. */
  readonly flags: readonly string[]
  /** `DATA_DIR/quorate`; see directory.ts. */
  readonly directory: string
  /** URL of the client port on this machine; absent if the holder of the lock chooses it (free-ports.ts). */
  readonly endpoint?: string | undefined
  readonly settings: Settings
  readonly certificates: Certificates
  /** False if the call gave no secret. Any certificates in the directory are then as good as `certificates`. */
  readonly hasSecret: boolean
  /** `MemberDirectory.lastRemoval` when the call began. A later removal also ends this call's member. */
  readonly knownRemoval: number | undefined
  /** True in a restart for a program that already uses the store, and so must not meet the other one. */
  readonly isInUse?: boolean
}

export interface Standing {
  /**
   * Options in which the directory's member differs from this setup; empty if this process serves. Absent while the
   * program must not use the member's ports, since another program may answer there.
   */
  readonly differences?: readonly string[] | undefined
  /** The client port of that member. */
  readonly port?: number | undefined
}

/** Exit codes after which the process is not started again. Node.js itself uses no code between 15 and 127. */
export const FINAL_CODES = {
  /**
   * The member was removed from its cluster. The server normally uses 0 for that, but on Windows a killed process may
   * exit with 0 too.
   */
  removed: 64,
  /** The directory has changed from a single member to a cluster's, or back. */
  otherStore: 65,
} as const

/**
 * Exit code of a member that has failed after it opened its data. It is started again even during the first start, and
 * then heals: for example on an old copy of its disk.
 */
export const RESTART_CODE = 66

/** Time after which a member that is told to stop kills itself. Its log is durable, so that loses nothing. */
export const STOP_MS = 9000
