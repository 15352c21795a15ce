// Checks the flags `--quorate-audit-*` and returns the settings of the audit log.

import { type Key, unescapeKey } from '../../base/index.ts'
import { type ParseResult, parseFailure, parseSuccess } from './go-number.ts'
import { quote } from './go-text.ts'
import { isRotationField, parseRotation } from './logging-config.ts'
import type { AuditConfig } from './server-config.ts'
import type { Settings } from './settings.ts'

const KINDS = ['write', 'read', 'lease', 'auth', 'admin', 'status', 'denied']
const OPTIONS = ['kinds', 'prefixes', 'read-percent', 'rotation', 'buffer-bytes'] as const
const BUFFER_BYTES_MIN = 128 * 1024
/** Longest path of a Unix socket that works on all systems. Node.js would silently truncate a longer one. */
const SOCKET_PATH_BYTES_MAX = 103

/** Validates the audit flags. Returns the error message for the first invalid one. */
export const validateAuditFlags = (settings: Settings): string | undefined => {
  const config = read(settings)
  return config.ok ? undefined : `--quorate-audit-${config.error}`
}

/** Returns the configuration of the audit log. `settings` must have passed `validateAuditFlags`. */
export const auditConfig = (settings: Settings): AuditConfig | undefined => {
  const config = read(settings)
  return config.ok ? config.value : undefined
}

/** Reads the audit flags. An error omits the leading `--quorate-audit-` of its flag, which the caller adds. */
const read = (settings: Settings): ParseResult<AuditConfig | undefined> => {
  const target = settings.get('quorate-audit-output')
  if (target === '') {
    const given = OPTIONS.find((name) => settings.isSet(`quorate-audit-${name}`))
    return given === undefined ? parseSuccess(undefined) : parseFailure(`${given} needs --quorate-audit-output`)
  }
  const output = /^[a-z]{2,}:/i.test(target) ? socketOutput(target, settings) : fileOutput(target, settings)
  if (!output.ok) return output
  const kinds = settings.get('quorate-audit-kinds').flatMap((kind) => (kind.trim() === 'all' ? KINDS : kind.trim()))
  const unknown = kinds.length === 0 ? '' : kinds.find((kind) => !KINDS.includes(kind))
  if (unknown !== undefined) return parseFailure(`kinds has ${quote(unknown)}, but takes ${KINDS.join(', ')} or all`)
  const prefixes: Key[] = []
  for (const text of settings.get('quorate-audit-prefixes')) {
    const prefix = unescapeKey(text)
    if (prefix === undefined || text !== text.trim()) {
      return parseFailure(`prefixes has ${quote(text)}: write % as %25, and a blank at either end as %20`)
    }
    if (prefix !== '') prefixes.push(prefix)
  }
  const readPercent = settings.get('quorate-audit-read-percent')
  if (readPercent < 1 || readPercent > 100) return parseFailure('read-percent must be from 1 to 100')
  if (settings.isSet('quorate-audit-read-percent') && !kinds.includes('read')) {
    return parseFailure('read-percent needs read in --quorate-audit-kinds')
  }
  const bufferBytes = settings.get('quorate-audit-buffer-bytes')
  if (bufferBytes < BUFFER_BYTES_MIN) return parseFailure(`buffer-bytes must be at least ${BUFFER_BYTES_MIN}`)
  return parseSuccess({ output: output.value, kinds, prefixes, readPercent, bufferBytes })
}

const wrongOutput = (target: string): ParseResult<never> =>
  parseFailure(`output is ${quote(target)}, but must be a file, unix:PATH or tcp://HOST:PORT`)

const fileOutput = (file: string, settings: Settings): ParseResult<AuditConfig['output']> => {
  if (['stdout', 'stderr', '-'].includes(file) || /^[^/]+:\d+$/.test(file)) return wrongOutput(file)
  const text = settings.get('quorate-audit-rotation')
  const rotation = parseRotation(text)
  if (!rotation.ok) return parseFailure(`rotation: ${rotation.error}`)
  const unknown = Object.keys((JSON.parse(text) as object | null) ?? {}).find(
    (key) => !isRotationField(key.toLowerCase()),
  )
  if (unknown !== undefined) return parseFailure(`rotation has the unknown field ${quote(unknown)}`)
  return parseSuccess({ file, rotation: rotation.value })
}

const socketOutput = (target: string, settings: Settings): ParseResult<AuditConfig['output']> => {
  if (settings.isSet('quorate-audit-rotation')) return parseFailure('rotation needs a file as output')
  const [, path = ''] = /^unix:(?:\/\/)?(.*)$/.exec(target) ?? []
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
    return parseFailure(`output: the path of a socket has at most ${SOCKET_PATH_BYTES_MAX} bytes`)
  }
  if (path !== '') return parseSuccess({ socket: { path } })
  const [, name, address, digits] = /^tcp:\/\/(?:([\w.-]+)|\[([\da-fA-F:.]+)\]):(\d+)$/.exec(target) ?? []
  const [host, port] = [name ?? address, Number(digits)]
  return host === undefined || port < 1 || port > 65535 ? wrongOutput(target) : parseSuccess({ socket: { host, port } })
}
