// Passes the log of a member to the program's logger.

import { errorText } from '../../base/index.ts'
import type { LogEvent, WaitCode } from '../../env/index.ts'
import { systemClock } from '../../host/index.ts'
import type { LogLine } from '../embed/api.ts'
import type { LevelLogger, MemberOptions } from './api.ts'

export type Log = (line: LogLine) => void

/** The default log shows each message once in this time, since a member repeats many while a peer is down. */
const REPEAT_MS = 60_000
/** Maximum number of different messages that the default log remembers in order to suppress repetitions. */
const REMEMBERED_MAX = 1000
const LEVELS: readonly unknown[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal']

/**
 * How each event of the server reaches the author of a service, who can act on it: with a remedy, as it is if it explains
 * itself, or as `info` if `startMember` reports it in its own words. A warning without an event or a field `remedy` is
 * lowered to `info` too. Most are diagnostics for operators of etcd, or come with every deployment, so users would
 * learn to ignore warnings.
 */
const EVENTS: Readonly<Record<LogEvent, { readonly remedy: string } | 'as it is' | 'info'>> = {
  'peer-down': { remedy: 'another member is down or cut off; `quorate status` shows which' },
  'no-quorum': { remedy: 'start the other instances, or repair the network to them' },
  'clock-drift': { remedy: 'synchronize the clocks of the machines' },
  'slow-disk': { remedy: 'writes wait for the disk of dataDir; use a faster one' },
  'disk-full': { remedy: 'free space on the disk of dataDir' },
  'quota-exceeded': { remedy: 'delete keys, or raise quotaBackendBytes' },
  'low-memory': { remedy: 'raise quorateMemoryLimit' },
  'data-at-risk': 'as it is',
  'calls-refused': 'as it is',
  setting: 'as it is',
  'start-failed': 'as it is',
  waiting: 'info',
  'health-check-failed': 'info',
  'listener-failed': 'info',
}

/** What the server waits for. */
export interface Wait {
  readonly why: string
  readonly code?: WaitCode | undefined
}

/** Returns undefined for an event that this release does not know: the package may have been replaced meanwhile. */
const eventOf = ({ event }: Fields): LogEvent | undefined =>
  typeof event === 'string' && Object.hasOwn(EVENTS, event) ? (event as LogEvent) : undefined

/** Returns the wait that a line of the server reports, if any. */
export const waitIn = ({ fields }: LogLine): Wait | undefined =>
  eventOf(fields) === 'waiting' && typeof fields['why'] === 'string'
    ? { why: fields['why'], code: fields['code'] as WaitCode | undefined }
    : undefined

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

/** Applies `EVENTS` to a line of the server. */
function forService(line: LogLine): LogLine {
  const { level, fields } = line
  if (level !== 'warn' && level !== 'error') return line
  const wait = waitIn(line)
  // The alarm stops the writes of every instance, but only the one that is full logs an error.
  if (wait?.code === 'space-alarm')
    return { level, message: 'writes are refused until every member has space', fields: { reason: wait.why } }
  const event = eventOf(fields)
  const shown = event !== undefined ? EVENTS[event] : level === 'error' || 'remedy' in fields ? 'as it is' : 'info'
  if (shown === 'info') return { ...line, level: 'info' }
  return shown === 'as it is' ? line : { ...line, fields: { ...fields, ...shown } }
}

/** Returns a line as one sentence: its message, its cause and its remedy. */
export function summarizeLogLine({ message, fields }: LogLine): string {
  const { error, reason, remedy } = fields
  const cause = [error, reason, fields['cause']].filter((text) => typeof text === 'string')
  // Omit `discovery failed`. etcd uses it for most failed starts, and it would mislead the reader.
  const subject = eventOf(fields) === 'start-failed' ? [] : [message]
  return [[...subject, ...cause].join(': '), ...(typeof remedy === 'string' ? [remedy] : [])].join('; ')
}
