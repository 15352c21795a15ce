// Runs the program that `lock` or `watch` was given.

import { quote } from '../../../base/index.ts'
import { inheritedDescriptors, inheritedEnvironment, runChildProgram } from '../../../host/index.ts'
import { CommandFailed } from '../common/run.ts'

/** Exit code of etcdctl for a program that a signal has ended. */
const SIGNALED = 255

export interface ProgramRunner {
  /** The variables that the command was started with. */
  readonly env: NodeJS.ProcessEnv
  /**
   * Runs a program with the file descriptors that this command has inherited, except for standard input.
   * @throws CommandFailed with the program's exit code, unless that is 0
   */
  run(words: readonly string[], env: NodeJS.ProcessEnv, stop?: Parameters<typeof runChildProgram>[3]): Promise<void>
}

/**
 * Records the inherited descriptors and environment. Call it before the command opens any file or connection itself.
 */
export function programRunner(): ProgramRunner {
  const descriptors = inheritedDescriptors()
  return {
    env: inheritedEnvironment(),
    run: async (words, env, stop) => {
      const end = await runChildProgram(words, env, descriptors, stop).catch(
        ({ code, message }: NodeJS.ErrnoException) => {
          const reason = code === 'ENOENT' ? 'executable file not found in $PATH' : message
          throw new CommandFailed(`exec: ${quote(words[0] ?? '')}: ${reason}`)
        },
      )
      if ('signal' in end) throw new CommandFailed(`signal: ${end.signal}`, SIGNALED)
      if (end.code !== 0) throw new CommandFailed(`exit status ${end.code}`, end.code)
    },
  }
}
