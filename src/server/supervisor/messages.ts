// Messages between a program and its member's process, over Node's IPC channel. The program sends one `MemberSetup`,
// and the member answers `SERVING` once. The end of the channel stops the member, however the program has ended.

export interface MemberSetup {
  /** The server's flags. They are sent by IPC because every user of the machine can read a command line. */
  readonly flags: readonly string[]
  /** File that the process locks before it writes anything. */
  readonly lockPath: string
  /** Files that the member's process writes before it starts the server: their contents by path. */
  readonly files: Readonly<Record<string, string>>
}

export const SERVING = 'serving'

/**
 * Exit code of a member that was removed from its cluster. The server normally uses 0 for that, but on Windows a killed
 * process may exit with 0 too. Node.js itself uses no code between 15 and 127.
 */
export const REMOVED_CODE = 64

/** Time after which a member that is told to stop kills itself. Its log is durable, so that loses nothing. */
export const STOP_MS = 9000
