// Runs the program that `lock` or `watch` was given.

import { spawn } from 'node:child_process'
import { quote } from '../../../base/index.js'
import { CommandFailed } from '../common/run.js'

/** Exit code of etcdctl for a program that a signal has ended. */
const SIGNALED = 255

/**
 * The program shares the output, but not the input.
 * @throws CommandFailed with the program's exit code, unless that is 0
 */
export const runProgram = ([name = '', ...args]: readonly string[], env: NodeJS.ProcessEnv): Promise<void> =>
  new Promise((resolve, reject) => {
    const child = spawn(name, args, { env, stdio: ['ignore', 'inherit', 'inherit'] })
    child.once('error', ({ code, message }: NodeJS.ErrnoException) => {
      const reason = code === 'ENOENT' ? 'executable file not found in $PATH' : message
      reject(new CommandFailed(`exec: ${quote(name)}: ${reason}`))
    })
    child.once('exit', (code, signal) => {
      if (code === 0) resolve()
      else reject(new CommandFailed(code === null ? `signal: ${signal}` : `exit status ${code}`, code ?? SIGNALED))
    })
  })
