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

/**
 * Warnings that are lowered to `info`. Every start or deployment causes them, so users would learn to ignore warnings.
 */
const NO_WARNINGS: ReadonlySet<string> = new Set([
  // These two are about settings that the program has not chosen.
  'simple token is not cryptographically signed',
  'Running http and grpc server on single port. This is not recommended for production.',
  // `startMember` reports these in its own words.
  WAITING,
  'Health check error',
  'creating peer listener failed',
  // These repeat while a peer is down, which the warning `peer became inactive` already reports.
  'lost TCP streaming connection with remote peer',
  'failed to get version',
  'prober detected unhealthy status',
])

/** Causes that need no action: a peer has stopped gracefully, or a lease had expired before its revocation. */
const HARMLESS_ERRORS: readonly unknown[] = ['the member closes the link', 'lease not found']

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
  const methods = logger as Partial<Record<keyof LevelLogger | 'bindings', (...args: unknown[]) => unknown>> | null
  if (typeof methods?.warn !== 'function') throw new TypeError('logger is a function, console, or a logger of pino')
  // pino drops what follows the message, so it needs the fields first.
  const isPino = typeof methods.bindings === 'function'
  return ({ level, message, fields }) => {
    const method = level === 'fatal' || level === 'panic' ? 'error' : level
    // A logger reads `%` as a placeholder if an argument follows the message. For pino none follows, so only the other
    // call escapes it.
    if (isPino) methods[method]?.(fields, message)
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
    if (typeof msg === 'string' && LEVELS.includes(level)) {
      const isUsual = NO_WARNINGS.has(msg) || (level === 'warn' && HARMLESS_ERRORS.includes(fields['error']))
      return { level: isUsual ? 'info' : (level as LogLine['level']), message: msg, fields }
    }
  } catch {
    // Not JSON: return it as plain text below.
  }
  return { level: text.trim() === '' ? 'debug' : 'error', message: text, fields: {} }
}

type Fields = Readonly<Record<string, unknown>>

/** Returns a line as one sentence: its message, its cause and its remedy. */
export function summarizeLogLine({ message, fields: { error, reason, remedy } }: LogLine): string {
  const cause = [error, reason].filter((text) => typeof text === 'string')
  // Omit `discovery failed`. etcd uses it for most failed starts, and it would mislead the reader.
  const subject = message === 'discovery failed' ? [] : [message]
  return [[...subject, ...cause].join(': '), ...(typeof remedy === 'string' ? [remedy] : [])].join('; ')
}
