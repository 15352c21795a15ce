// Runs a quorate command that exits by itself.
import { cleanEnvironment } from './child.ts'
import type { CommandResult } from './etcdctl.ts'
import { ProgramThread } from './own-etcdctl.ts'
import type { Workbench } from './workbench.ts'
import { PROGRAM } from './program.ts'

/** `env` is added to an environment without variables of etcd's tools. */
export const quorateCommand = async (
  workbench: Workbench,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  [path, ...first] = PROGRAM,
): Promise<CommandResult> => {
  const child = workbench.spawn(path, [...first, ...args], { env: { ...cleanEnvironment(), ...env } })
  child.endInput('')
  const { code } = await child.exited
  return { stdout: child.stdout, stderr: child.stderr, code }
}

/** Commands whose name has a second word. */
const GROUPS = ['backup', 'snapshot']

/** Commands that this test file has run as a process. */
const started = new Set<string>()
let thread: ProgramThread | undefined

/**
 * Like `quorateCommand`, but only the first use of each command in a test file starts the program. Later ones run in a
 * thread, one at a time, which pays from about five uses on. `args` begin with the command. Variables that are read
 * once in a process, such as those of Node.js and of the system's CAs, need `quorateCommand`.
 */
export async function frequentCommand(
  workbench: Workbench,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<CommandResult> {
  const name = args.slice(0, GROUPS.includes(args[0]!) ? 2 : 1).join(' ')
  if (!started.has(name)) {
    started.add(name)
    return quorateCommand(workbench, args, env)
  }
  thread ??= new ProgramThread('quorate')
  const { code, stdout, stderr } = await thread.run({ args, env })
  const decode = (bytes: string): string => Buffer.from(bytes, 'latin1').toString()
  return { stdout: decode(stdout), stderr: decode(stderr), code }
}
