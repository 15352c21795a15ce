// NODE_OPTIONS in the executable. Hosts set the variable for other programs and other versions of Node.js, so the
// executable takes only the options that tune its own, and passes the whole variable on to the programs that it runs.
//
// scripts/executable/entry-code.mjs swaps the names NODE_OPTIONS and nODE_OPTIONS before Node.js starts. The value of
// the host is therefore always in nODE_OPTIONS. To apply options, the program executes itself again with both set.

import { spawnSync } from 'node:child_process'
import { embeddedFiles } from '../base/index.js'
import { hasLostBytes, inheritedDescriptors, keepIgnoredSignals } from './inheritance.js'
import { keepOnExec } from './libc.js'

const GIVEN = 'nODE_OPTIONS'
/** Value of `GIVEN` in a process that only shows that Node.js starts with some options. It contains no option. */
const TRIAL = 'trial'
/** Options that load code from the disk, let a debugger run it, or forbid what the program must do. */
const REFUSED =
  /^(?:-r|--(?:require|import|(?:experimental-)?loader|inspect(?:-brk|-wait)?|snapshot-blob|permission|no-addons))(?:[= ]|$)/
/** The commonest options, which need no trial. */
const HARMLESS = /^--(?:max-(?:old|semi)-space-size=\d{2,7}|no-warnings|no-deprecation|enable-source-maps)$/

/** Starts the executable again with the options that it can use. Returns if there are none, or they are applied. */
export function applyNodeOptions(): void {
  if (embeddedFiles() === undefined) return
  const { [GIVEN]: given, NODE_OPTIONS: applied, ...env } = process.env
  // A signal, unlike an exit, writes no profile or report.
  if (applied !== undefined && given === TRIAL) process.kill(process.pid, 'SIGKILL')
  // A second start would take replaced bytes for valid text. This one refuses them.
  if (applied !== undefined || given === undefined || process.argv.some(hasLostBytes)) return
  const environmentFor = (options: readonly string[], original: string) => ({
    ...env,
    [GIVEN]: options.join(' '),
    NODE_OPTIONS: original,
  })
  const descriptors = inheritedDescriptors()
  const usable = usableOptions(given, (options) => {
    const { error, signal } = spawnSync(process.execPath, { env: environmentFor(options, TRIAL), stdio: 'ignore' })
    // A sandbox may forbid the trial.
    return error !== undefined || signal === 'SIGKILL'
  })
  if (usable.length === 0) return
  descriptors.forEach(keepOnExec)
  keepIgnoredSignals()
  const { execve } = process as unknown as { execve: (path: string, args: string[], env: object) => never }
  execve(process.execPath, [process.argv0, ...process.argv.slice(2)], environmentFor(usable, given))
}

/** Returns the options of `text` that may be applied, and with which Node.js `starts`. Exported for its test. */
export function usableOptions(text: string, starts: (options: readonly string[]) => boolean): string[] {
  const allowed = optionsIn(text).filter((option) => !REFUSED.test(plain(option)))
  if (allowed.every((option) => HARMLESS.test(plain(option))) || starts(allowed)) return allowed
  if (allowed.length === 1) return []
  return allowed.reduce<string[]>((usable, option) => (starts([...usable, option]) ? [...usable, option] : usable), [])
}

/** Returns the names of the host's options that this process has not applied. Values may be secret. */
export function ignoredNodeOptions(env = process.env): string[] {
  const applied = optionsIn(env['NODE_OPTIONS'] ?? '')
  const given = embeddedFiles() === undefined ? [] : optionsIn(env[GIVEN] ?? '')
  return given.filter((option) => !applied.includes(option)).map((option) => plain(option).replace(/[= ].*/s, ''))
}

/** Returns the variables as the parent of this process has set them. */
export function inheritedEnvironment(): NodeJS.ProcessEnv {
  if (embeddedFiles() === undefined) return process.env
  const { [GIVEN]: given, ...env } = process.env
  return { ...env, NODE_OPTIONS: given }
}

/** Splits `text` into words as Node.js does. A word without a dash is the value of the option before it. */
function optionsIn(text: string): string[] {
  const options: string[] = []
  for (const word of text.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/gs) ?? []) {
    if (plain(word).startsWith('-')) options.push(word)
    else if (options.length > 0) options.push(`${options.pop()} ${word}`)
  }
  return options
}

const plain = (option: string): string => option.replace(/["\\]/g, '').replaceAll('_', '-')
