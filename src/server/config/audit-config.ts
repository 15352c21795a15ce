// Checks the flags `--quorate-audit-*` and returns the settings of the audit log.

import { type Key, unescapeKey } from '../../base/index.js'
import { type Parsed, failed, parsed } from './go-number.js'
import { quote } from './go-text.js'
import { isRotationField, parseRotation } from './logging-config.js'
import type { AuditConfig } from './server-config.js'
import type { Settings } from './settings.js'

const KINDS = ['write', 'read', 'lease', 'auth', 'admin', 'status', 'denied']
const OPTIONS = ['kinds', 'prefixes', 'read-percent', 'rotation', 'buffer-bytes'] as const
const BUFFER_BYTES_MIN = 128 * 1024
/** Longest path of a Unix socket that works on all systems. Node.js would silently truncate a longer one. */
const SOCKET_PATH_BYTES_MAX = 103

/** Validates the audit flags. Returns the error message for the first invalid one. */
export const auditRule = (settings: Settings): string | undefined => {
  const config = read(settings)
  return config.ok ? undefined : `--quorate-audit-${config.error}`
}

/** Returns the configuration of the audit log. `settings` must have passed `auditRule`. */
export const auditConfig = (settings: Settings): AuditConfig | undefined => {
  const config = read(settings)
  return config.ok ? config.value : undefined
}

/** Reads the audit flags. An error omits the leading `--quorate-audit-` of its flag, which the caller adds. */
const read = (settings: Settings): Parsed<AuditConfig | undefined> => {
  const target = settings.get('quorate-audit-output')
  if (target === '') {
    const given = OPTIONS.find((name) => settings.isSet(`quorate-audit-${name}`))
    return given === undefined ? parsed(undefined) : failed(`${given} needs --quorate-audit-output`)
  }
  const output = /^[a-z]{2,}:/i.test(target) ? socketOutput(target, settings) : fileOutput(target, settings)
  if (!output.ok) return output
  const kinds = settings.get('quorate-audit-kinds').flatMap((kind) => (kind.trim() === 'all' ? KINDS : kind.trim()))
  const unknown = kinds.length === 0 ? '' : kinds.find((kind) => !KINDS.includes(kind))
  if (unknown !== undefined) return failed(`kinds has ${quote(unknown)}, but takes ${KINDS.join(', ')} or all`)
  const prefixes: Key[] = []
  for (const text of settings.get('quorate-audit-prefixes')) {
    const prefix = unescapeKey(text)
    if (prefix === undefined || text !== text.trim()) {
      return failed(`prefixes has ${quote(text)}: write % as %25, and a blank at either end as %20`)
    }
    if (prefix !== '') prefixes.push(prefix)
  }
  const readPercent = settings.get('quorate-audit-read-percent')
  if (readPercent < 1 || readPercent > 100) return failed('read-percent must be from 1 to 100')
  if (settings.isSet('quorate-audit-read-percent') && !kinds.includes('read')) {
    return failed('read-percent needs read in --quorate-audit-kinds')
  }
  const bufferBytes = settings.get('quorate-audit-buffer-bytes')
  if (bufferBytes < BUFFER_BYTES_MIN) return failed(`buffer-bytes must be at least ${BUFFER_BYTES_MIN}`)
  return parsed({ output: output.value, kinds, prefixes, readPercent, bufferBytes })
}

const wrongOutput = (target: string): Parsed<never> =>
  failed(`output is ${quote(target)}, but must be a file, unix:PATH or tcp://HOST:PORT`)

const fileOutput = (file: string, settings: Settings): Parsed<AuditConfig['output']> => {
  if (['stdout', 'stderr', '-'].includes(file) || /^[^/]+:\d+$/.test(file)) return wrongOutput(file)
  const text = settings.get('quorate-audit-rotation')
  const rotation = parseRotation(text)
  if (!rotation.ok) return failed(`rotation: ${rotation.error}`)
  const unknown = Object.keys((JSON.parse(text) as object | null) ?? {}).find(
    (key) => !isRotationField(key.toLowerCase()),
  )
  if (unknown !== undefined) return failed(`rotation has the unknown field ${quote(unknown)}`)
  return parsed({ file, rotation: rotation.value })
}

const socketOutput = (target: string, settings: Settings): Parsed<AuditConfig['output']> => {
  if (settings.isSet('quorate-audit-rotation')) return failed('rotation needs a file as output')
  const [, path = ''] = /^unix:(?:\/\/)?(.*)$/.exec(target) ?? []
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
    return failed(`output: the path of a socket has at most ${SOCKET_PATH_BYTES_MAX} bytes`)
  }
  if (path !== '') return parsed({ socket: { path } })
  const [, name, address, digits] = /^tcp:\/\/(?:([\w.-]+)|\[([\da-fA-F:.]+)\]):(\d+)$/.exec(target) ?? []
  const [host, port] = [name ?? address, Number(digits)]
  return host === undefined || port < 1 || port > 65535 ? wrongOutput(target) : parsed({ socket: { host, port } })
}
