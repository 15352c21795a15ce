// Passes the log of a member to the program's logger.

import { errorText } from '../../base/index.js'
import { systemClock } from '../../host/index.js'
import type { LogLine } from '../embed/api.js'
import type { LevelLogger, MemberOptions } from './api.js'

export type Log = (line: LogLine) => void

/** The default log shows each message once in this time, since a member repeats many while a peer is down. */
const REPEAT_MS = 60_000
/** Maximum number of different messages that the default log remembers in order to suppress repetitions. */
const REMEMBERED_MAX = 1000
const LEVELS: readonly unknown[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal']

/** Message of the log line in which the server says what its start is waiting for. */
export const WAITING = 'waiting'

/** The task that the server waits with while the alarm NOSPACE refuses writes (src/member/auto-disarm.ts). */
const NO_SPACE_TASK = 'end the alarm NOSPACE'

/** Errors that `startMember` reports in its own words. */
const REPORTED: ReadonlySet<string> = new Set(['Health check error', 'creating peer listener failed'])

/**
 * The server's warnings that the author of a service can act on, with a remedy unless they explain themselves. A warning
 * that is not listed, and has no field `remedy`, is lowered to `info`. Most are diagnostics for operators of etcd, or
 * come with every deployment, so users would learn to ignore warnings.
 */
const WARNINGS: readonly (readonly [RegExp, string?])[] = [
  [/^peer became inactive/, 'another member is down or cut off; `quorate status` shows which'],
  [/^cannot reach a quorum/, 'start the other instances, or repair the network to them'],
  [/^slow fdatasync|^the disk (?:has stalled|holds|keeps)/, 'writes wait for the disk of dataDir; use a faster one'],
  [/^the disk (?:is low|is full|quota)/, 'free space on the disk of dataDir'],
  [/^database space exceeded/, 'delete keys, or raise quotaBackendBytes'],
  [/^prober found high clock drift/, 'synchronize the clocks of the machines'],
  [/^the member has less memory/, 'raise quorateMemoryLimit'],
  // Harm to the data.
  [/corrupt|diverged|misses entries|^rebuilding this member|^another process runs with|was moved or replaced/],
  [/damaged|hash mismatch|cluster ID mismatch|old data|lost its data|^replaced a lost file/],
  // Causes of calls that stay refused.
  [/^failed to (?:sync the store|reclaim disk space|make room)|^this member refuses calls/],
  // Consequences of options that the program has set.
  [/--[a-z]|limit|witness|encrypt|audit|archive|keys of JWT|^pprof is enabled/],
]

/** Cause that needs no action: a peer has stopped gracefully. */
const CLEAN_STOP = 'the member closes the link'

/** @throws TypeError */
export function logTo(logger: MemberOptions['logger']): Log {
  const log = adapterOf(logger)
  return (line) => {
    try {
      log(line)
    } catch (error) {
      // A bug in the program's logger must not end the supervision of its member.
      process.emitWarning(`the logger of startMember has thrown: ${errorText(error)}`)
    }
  }
}

function adapterOf(logger: MemberOptions['logger']): Log {
  if (logger === undefined) return toStandardError()
  if (typeof logger === 'function') return logger
  type Name = keyof LevelLogger | 'log' | 'bindings'
  const methods = logger as Partial<Record<Name, (...args: unknown[]) => unknown>> | null
  if (typeof methods?.warn !== 'function')
    throw new TypeError('logger is a function, console, or a logger of pino or Nest')
  return (line) => {
    const { level, message, fields } = line
    const method = level === 'fatal' || level === 'panic' ? 'error' : level
    // pino drops what follows the message, so it needs the fields first.
    if (typeof methods.bindings === 'function') methods[method]?.(fields, message)
    // Nest prints each further argument as a message of its own.
    else if (methods.info === undefined)
      methods[method === 'info' ? 'log' : method]?.(`quorate: ${summarizeLogLine(line)}`)
    // A logger reads `%` as a placeholder if an argument follows the message.
    else methods[method]?.(`quorate: ${message.replaceAll('%', '%%')}`, fields)
  }
}

function toStandardError(): Log {
  const shownMs = new Map<string, number>()
  return (line) => {
    if (line.level === 'debug' || line.level === 'info') return
    const [text, nowMs] = [summarizeLogLine(line), systemClock.monotonicMs()]
    // Ignore digits when looking for repetitions, because each connection has a different port number.
    const kind = text.replace(/\d+/g, '')
    if (nowMs - (shownMs.get(kind) ?? -Infinity) < REPEAT_MS) return
    if (shownMs.size >= REMEMBERED_MAX) shownMs.clear()
    shownMs.set(kind, nowMs)
    // Remove control characters: the text may come from a client, who could forge a log line with a line break.
    process.stderr.write(`quorate: ${text.replace(/\p{Cc}/gu, ' ')}\n`)
  }
}

/** Parses a line of the server's standard error. A line that is not JSON comes from Node.js, and counts as an error. */
export function parseServerLogLine(text: string): LogLine {
  try {
    const { level, msg, ts: _ts, caller: _caller, stacktrace: _stack, ...fields } = JSON.parse(text) as Fields
    if (typeof msg === 'string' && LEVELS.includes(level))
      return forService({ level: level as LogLine['level'], message: msg, fields })
  } catch {
    // Not JSON: return it as plain text below.
  }
  return { level: text.trim() === '' ? 'debug' : 'error', message: text, fields: {} }
}

type Fields = Readonly<Record<string, unknown>>

/** Applies `REPORTED` and `WARNINGS` to a line of the server. */
function forService(line: LogLine): LogLine {
  const { level, message, fields } = line
  if (REPORTED.has(message)) return { ...line, level: 'info' }
  if (level !== 'warn' && level !== 'error') return line
  // The alarm stops the writes of every instance, but only the one that is full logs an error.
  if (message === WAITING && fields['task'] === NO_SPACE_TASK)
    return { level, message: 'writes are refused until every member has space', fields: { reason: fields['why'] } }
  const known = fields['error'] === CLEAN_STOP ? undefined : WARNINGS.find(([pattern]) => pattern.test(message))
  if (known?.[1] !== undefined) return { ...line, fields: { ...fields, remedy: known[1] } }
  return known !== undefined || level === 'error' || 'remedy' in fields ? line : { ...line, level: 'info' }
}

/** Returns a line as one sentence: its message, its cause and its remedy. */
export function summarizeLogLine({ message, fields }: LogLine): string {
  const { error, reason, remedy } = fields
  const cause = [error, reason, fields['cause']].filter((text) => typeof text === 'string')
  // Omit `discovery failed`. etcd uses it for most failed starts, and it would mislead the reader.
  const subject = message === 'discovery failed' ? [] : [message]
  return [[...subject, ...cause].join(': '), ...(typeof remedy === 'string' ? [remedy] : [])].join('; ')
}
