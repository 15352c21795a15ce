// Passes the log of a member to the program's logger.

import { errorText } from '../../base/index.js'
import { systemClock } from '../../host/index.js'
import type { LogLine } from '../embed/api.js'
import type { LevelLogger, MemberOptions } from './api.js'

export type Log = (line: LogLine) => void

/** The default log shows each message once in this time, since a member repeats many while a peer is down. */
const REPEAT_MS = 60_000
/** Bounds the messages that the default log remembers. */
const REMEMBERED_MAX = 1000
const LEVELS: readonly unknown[] = ['debug', 'info', 'warn', 'error', 'panic', 'fatal']

/** The server's message about what its start waits for. */
export const WAITING = 'waiting'

/** Lines that every start or deployment causes become `info`: a warning that needs no action teaches to ignore all. */
const NO_WARNINGS: ReadonlySet<string> = new Set([
  // The program has not chosen these settings.
  'simple token is not cryptographically signed',
  'Running http and grpc server on single port. This is not recommended for production.',
  // `startMember` reports these in its own words.
  WAITING,
  'Health check error',
  'creating peer listener failed',
  // The line `peer became inactive` says it once.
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
      // The program's own bug, which must not end the supervision of its member.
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
    // Both would read a percent sign in the message as a placeholder, but only if an argument follows it.
    if (isPino) methods[method]?.(fields, message)
    else methods[method]?.(`quorate: ${message.replaceAll('%', '%%')}`, fields)
  }
}

function toStandardError(): Log {
  const shownMs = new Map<string, number>()
  return (line) => {
    if (line.level === 'debug' || line.level === 'info') return
    const [text, nowMs] = [reasonIn(line), systemClock.monotonicMs()]
    // Addresses have another port for each connection.
    const kind = text.replace(/\d+/g, '')
    if (nowMs - (shownMs.get(kind) ?? -Infinity) < REPEAT_MS) return
    if (shownMs.size >= REMEMBERED_MAX) shownMs.clear()
    shownMs.set(kind, nowMs)
    // A field may quote a client, whose line breaks must not start a forged line.
    process.stderr.write(`quorate: ${text.replace(/\p{Cc}/gu, ' ')}\n`)
  }
}

/** Reads a line of the server's standard error. Text that is no log record comes from Node.js, and is an error. */
export function serverLine(text: string): LogLine {
  try {
    const { level, msg, ts: _ts, caller: _caller, stacktrace: _stack, ...fields } = JSON.parse(text) as Fields
    if (typeof msg === 'string' && LEVELS.includes(level)) {
      const isUsual = NO_WARNINGS.has(msg) || (level === 'warn' && HARMLESS_ERRORS.includes(fields['error']))
      return { level: isUsual ? 'info' : (level as LogLine['level']), message: msg, fields }
    }
  } catch {
    // Handled below.
  }
  return { level: text.trim() === '' ? 'debug' : 'error', message: text, fields: {} }
}

type Fields = Readonly<Record<string, unknown>>

/** Returns a line as one sentence: its message, its cause and its remedy. */
export function reasonIn({ message, fields: { error, reason, remedy } }: LogLine): string {
  const cause = [error, reason].filter((text) => typeof text === 'string')
  // etcd's message for every failed start, which would send the reader in search of a discovery service.
  const subject = message === 'discovery failed' ? [] : [message]
  return [[...subject, ...cause].join(': '), ...(typeof remedy === 'string' ? [remedy] : [])].join('; ')
}
