// Messages between a program and its member's process, over Node's IPC channel. The program sends one `MemberSetup`, and
// the member answers `SERVING` once. The end of the channel stops the member, however the program has ended.

export interface MemberSetup {
  /** They travel here because every user of the machine can read a command line. */
  readonly flags: readonly string[]
  /** File that the process locks before it writes anything. */
  readonly lockPath: string
  /** Texts to write, by path. */
  readonly files: Readonly<Record<string, string>>
}

export const SERVING = 'serving'

/**
 * Exit code of a member that was removed from its cluster. The server's own is 0, but on Windows a killed process may
 * have that too. Node.js uses none above 14 and below 128.
 */
export const REMOVED_CODE = 64

/** Time after which a member that is told to stop kills itself. Its log is durable, so that loses nothing. */
export const STOP_MS = 9000
