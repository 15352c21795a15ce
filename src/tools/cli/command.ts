/**
 * Runs a command with the arguments after its name. Resolves with the exit code, or with undefined while it keeps
 * running.
 */
export type Command = (args: readonly string[]) => Promise<number | undefined>
