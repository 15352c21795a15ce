// Runs a quorate command that exits by itself.
import { cleanEnvironment } from './child.js'
import type { CommandResult } from './etcdctl.js'
import type { Workbench } from './workbench.js'
import { PROGRAM } from './program.js'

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
