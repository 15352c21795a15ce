// Undoes defaults of Node.js that a host would notice in a program that stands in for etcd.

import { createRequire } from 'node:module'
import { basename } from 'node:path'
import { isatty } from 'node:tty'
import { embeddedFiles } from '../base/index.js'
import type { Logger } from '../env/index.js'
import { cgroupLimit } from './cgroup.js'
import { setThreadName, wasActionSet } from './libc.js'
import { invokedName, readText } from './machine.js'
import { ignoredNodeOptions } from './node-options.js'

/** Threads of a member, and a few to spare. Node.js and LevelDB abort without a word when they cannot create one. */
const THREADS_NEEDED = 16

/**
 * For programs that run until they are stopped. `ps` then shows `name` as the command, followed by the flags: scripts
 * find the server by the first, and audits read the others.
 */
export function setUpProcess(name = invokedName()): void {
  // A title replaces the whole command line, and its start becomes the name of the command.
  if (basename(process.argv0) !== name) process.title = [name, ...process.argv.slice(2)].join(' ')
  if (!setThreadName(name) && process.platform === 'linux') process.title = name
  if (wasStartedWithoutHangUp()) process.on('SIGHUP', () => undefined)
  closeUnaskedDebugger()
}

/**
 * Turns the warnings of Node.js into log records. It would print them as plain text between those. Not for a program
 * that embeds a member: the warnings are that program's.
 */
export function logRuntimeWarnings(logger: Logger): void {
  process.removeAllListeners('warning')
  process.on('warning', ({ name, code, message }: NodeJS.ErrnoException) =>
    logger.warn('runtime warning', { name, code, warning: message }),
  )
}

/** Logs the limits of the host that slow the process down or will end it. Call it before any asynchronous file call. */
export function warnOfHostLimits(logger: Logger, read = readText): void {
  if (process.execArgv.includes('--jitless')) {
    logger.warn('running without a compiler, which takes more CPU time', {
      cause: 'the process may not have memory that is writable and executable',
      remedy: "remove MemoryDenyWriteExecute from the unit, or allow SELinux's execmem",
    })
  }
  const options = ignoredNodeOptions()
  if (options.length > 0) logger.info('ignoring options of NODE_OPTIONS', { options })
  const ofUser = Number(/^Max processes +(\d+)/m.exec(read('/proc/self/limits'))?.[1] ?? Infinity)
  const limit = Math.min(ofUser, cgroupLimit(read, 'pids'))
  if (limit < THREADS_NEEDED) {
    const remedy = "raise ulimit -u, systemd's TasksMax or LimitNPROC, or the container's pids limit"
    logger.warn('the limit of threads is too low; the process may abort', { limit, needed: THREADS_NEEDED, remedy })
  }
}

/**
 * Reports whether SIGHUP was ignored at the start, as under `nohup`. Node.js then resets its action, and otherwise
 * leaves it alone; the executable prevents that. Differs: where the reset cannot be seen, a process without a terminal
 * counts, since `nohup` leaves it none.
 */
const wasStartedWithoutHangUp = (): boolean =>
  embeddedFiles() === undefined && (wasActionSet('SIGHUP') ?? ![0, 1, 2].some((fd) => isatty(fd)))

/** A SIGUSR1 opens the debugger until the program handles that signal. The executable disables it from the start. */
function closeUnaskedDebugger(): void {
  const options = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ')
  if (!process.features.inspector || /--inspect(?![-_]p)|--disable-sigusr1/.test(options)) return
  const inspector = createRequire(import.meta.url)('node:inspector') as typeof import('node:inspector')
  if (inspector.url() !== undefined) inspector.close()
}
