// Builds the configuration of an embedded member from its options, with the same checks as for flags.

import { withoutSecrets } from '../../base/index.ts'
import {
  type ExitOutcome,
  type RunOutcome,
  type ServerConfig,
  UNKNOWN_PLATFORM,
  optionsToArguments,
  invalidValueText,
  loadConfig,
  optionName,
} from '../config/index.ts'
import { goArch, goOs } from '../../host/index.ts'
import { withAbsolutePaths } from './absolute-paths.ts'
import { type EtcdOptions, OptionRefused } from './api.ts'
import type { FlagOptions } from './flag-options.ts'
import { isLogged } from './log.ts'

export const IN_MEMORY_DATA_DIR = ':memory:'
const PORT_MAX = 65_535
const DIRECTORY_FIELDS: ReadonlySet<string> = new Set(['data-dir', 'wal-dir', 'wal-dir-dedicated', 'member-dir'])

/** @throws OptionRefused for an invalid value, TypeError for unknown or conflicting options, RangeError for `port` */
export const embeddedConfig = ({ logger, signal: _, port, ...flags }: EtcdOptions): ServerConfig => {
  const listenClientUrls = flags.listenClientUrls ?? `http://127.0.0.1:${checkedPort(port)}`
  if (port !== undefined && flags.listenClientUrls !== undefined) {
    throw new TypeError('port and listenClientUrls exclude each other')
  }
  const advertiseClientUrls = flags.advertiseClientUrls ?? listenClientUrls
  const given = { ...flags, advertiseClientUrls, listenClientUrls }
  const outcome = checkedConfig(given, flags, ['logger', 'signal', 'port'])
  const isInMemory = (flags.dataDir ?? IN_MEMORY_DATA_DIR) === IN_MEMORY_DATA_DIR
  for (const { level, message, fields } of outcome.lines) {
    // Skip lines that name a data directory. A user who forgot `dataDir` would conclude that the data is on disk.
    if (isInMemory && 'data-dir' in fields) continue
    if (isLogged(level, outcome.config)) logger?.({ level, message, fields })
  }
  const config = withAbsolutePaths(isInMemory ? withoutDirectoryFields(outcome.config) : outcome.config, isInMemory)
  return flags.listenPeerUrls === undefined ? { ...config, listenPeerUrls: [] } : config
}

/**
 * Validates `flags` as the server does. `written` are the options that the user gave, which an error may name. `others`
 * are the names of valid options that are not flags.
 * @throws OptionRefused for an invalid value, TypeError for an unknown option
 */
export function checkedConfig(flags: FlagOptions, written: FlagOptions, others: readonly string[]): RunOutcome {
  const platform = { ...UNKNOWN_PLATFORM, nodeVersion: process.version, os: goOs(), arch: goArch() }
  const outcome = loadConfig(optionsToArguments({ ...flags }, others), {}, noFile, platform)
  if (outcome.kind === 'exit') throw new OptionRefused(refusalText(outcome, { ...written }))
  return outcome
}

const withoutDirectoryFields = (config: ServerConfig): ServerConfig => ({
  ...config,
  startFields: Object.fromEntries(Object.entries(config.startFields).filter(([name]) => !DIRECTORY_FIELDS.has(name))),
})

const checkedPort = (port = 0): number => {
  if (Number.isInteger(port) && port >= 0 && port <= PORT_MAX) return port
  throw new RangeError(`port: ${port} is not a port`)
}

const noFile = (): never => {
  throw new Error('an embedded server reads no configuration file')
}

type Options = Readonly<Record<string, unknown>>

/** Returns the error message, with the name of the option instead of that of its flag. */
const refusalText = ({ lines, reason, invalidValue }: ExitOutcome, options: Options): string => {
  if (invalidValue !== undefined)
    return withoutSecrets(firstLine(invalidValueText(invalidValue, `option ${optionName(invalidValue.flag)}`)))
  const last = lines.at(-1)
  const error = last?.fields['error']
  const message = typeof error === 'string' ? error : (last?.message ?? firstLine(reason))
  return withOptionName(withoutSecrets(message), options)
}

const firstLine = (text: string): string => text.split('\n', 1)[0]!

/** Adds the option's name to a message of etcd that names only the value. */
const withOptionName = (message: string, options: Options): string => {
  if (message.includes('--')) return message
  const hasValue = (value: unknown): boolean => message.includes(JSON.stringify(String(value)))
  const [name] = Object.entries(options).find(([, value]) => [value].flat().some(hasValue)) ?? []
  return name === undefined ? message : `${name}: ${message}`
}
