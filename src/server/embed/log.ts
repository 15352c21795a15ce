// Passes the log of an embedded member to the option `logger`, from the level of `logLevel` on.

import { withoutSecrets } from '../../base/index.ts'
import { type LogFields, type Logger, silentLogger } from '../../env/index.ts'
import type { ServerConfig } from '../config/index.ts'
import type { EtcdOptions } from './api.ts'

type Level = ServerConfig['logging']['level']

const LEVELS: readonly Level[] = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal']

export const isLogged = (level: Level, { logging }: ServerConfig): boolean =>
  LEVELS.indexOf(level) >= LEVELS.indexOf(logging.level)

const shown = (value: unknown): unknown =>
  typeof value === 'string' ? withoutSecrets(value) : Array.isArray(value) ? value.map(shown) : value

const shownFields = (fields: LogFields): LogFields =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, shown(value)]))

export function loggerTo(target: EtcdOptions['logger'], config: ServerConfig): Logger {
  if (target === undefined) return silentLogger
  const at = (level: 'debug' | 'info' | 'warn' | 'error'): Logger['info'] =>
    isLogged(level, config)
      ? (message: string, fields: LogFields = {}) => target({ level, message, fields: shownFields(fields) })
      : () => undefined
  const debugEnabled = isLogged('debug', config)
  return { debugEnabled, debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
