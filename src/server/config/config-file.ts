// Reads the configuration file: YAML, which includes JSON. With a file, flags and environment variables are ignored.

import { type FileEntry, type UnknownKey, readDocument } from './file-schema.ts'
import { parseGates } from './feature-gates.ts'
import { FLAG_NAMES, type FlagName, isQuorateTextFlag, flagDefinition } from './flag-table.ts'
import { sortedUnique } from './go-text.ts'
import { type ExitOutcome, type DeferredLogLine, exit, line } from './outcome.ts'
import type { Settings } from './settings.ts'
import { parseUrlList, urlTexts } from './urls.ts'
import { parseYaml } from './yaml-document.ts'

/** Order in which etcd parses the URLs, with the name that its errors use for each. */
const URL_KEYS: readonly (readonly [FlagName, string])[] = [
  ['listen-peer-urls', 'listen-peer-urls'],
  ['listen-client-urls', 'listen-client-urls'],
  ['listen-client-http-urls', 'listen-client-http-urls'],
  ['initial-advertise-peer-urls', 'initial-advertise-peer-urls'],
  ['advertise-client-urls', 'advertise-peer-urls'],
  ['listen-metrics-urls', 'listen-metrics-urls'],
]

/**
 * Applies the file to `settings`, and adds each unknown key to `unknownKeys`, with a warning in `lines`. On failure,
 * returns an error text to log as `failed to verify flags`, or an `ExitOutcome` where etcd exits in another way.
 */
export const applyConfigFile = (
  bytes: Uint8Array,
  settings: Settings,
  lines: DeferredLogLine[],
  unknownKeys: UnknownKey[],
): string | ExitOutcome | undefined => {
  const file = parseYaml(bytes)
  if (!file.ok) return file.error
  const { content } = file.value
  const { entries, unknown, error } = readDocument(content)
  unknownKeys.push(...unknown)
  for (const { path: key, nearest } of unknown) {
    const meant = nearest === undefined ? {} : { 'did-you-mean': nearest }
    lines.push(line('warn', 'the configuration file has an unknown key, which is ignored', { key, ...meant }))
  }
  if (error !== undefined) return `error unmarshaling JSON: while decoding JSON: ${error}`
  const texts = new Map<FlagName, string>()
  for (const entry of entries) store(entry, settings, texts)
  // A key without a value often comes from an unset variable in a template. Mark it as set, so that it is noticed.
  for (const flag of FLAG_NAMES) if (isQuorateTextFlag(flag) && hasNull(content, flag)) settings.markSet(flag)
  const gates = texts.get('feature-gates')
  if (gates !== undefined && gates !== '') {
    const parsedGates = parseGates(gates)
    if (!parsedGates.ok) return parsedGates.error
    settings.put('feature-gates', parsedGates.value)
  }
  if (hasNull(content, 'peer-transport-security')) return 'invalid peer-transport-security'
  for (const [flag, shownAs] of URL_KEYS) {
    const value = texts.get(flag)
    if (value === undefined || value === '') continue
    const urls = parseUrlList(value, false)
    if (!urls.ok) return exit(1, { stderr: `unexpected error setting up ${shownAs}: ${urls.error}\n` })
    settings.putChecked(flag, urls.value)
  }
  const origins = texts.get('cors')
  if (origins === '*') settings.put('cors', ['*'])
  else if (origins !== undefined && origins !== '') {
    const urls = parseUrlList(origins, true)
    if (!urls.ok) return exit(2, { stderr: `panic: new UniqueURLs should never fail: ${urls.error}\n` })
    settings.put('cors', urlTexts(urls.value))
  }
  return undefined
}

/** Whether the key exists in exactly this spelling, without a value. */
const hasNull = (document: unknown, key: string): boolean => document instanceof Map && document.get(key) === null

/** Stores one value. Strings that have to be parsed in a fixed order go to `texts`. */
const store = ({ target, value }: FileEntry, settings: Settings, texts: Map<FlagName, string>): void => {
  if (target === 'client-transport-security.allowed-cn') {
    if (Array.isArray(value)) settings.clientCommonNames = value
    return
  }
  const flag = target
  const row = flagDefinition(flag)
  if (typeof value === 'string') {
    switch (row.kind) {
      case 'urls':
      case 'origins':
      case 'gates':
        texts.set(flag, value)
        settings.markSet(flag)
        return
      case 'set':
        if (value !== '') settings.putChecked(flag, sortedUnique(value.split(',')))
        return
      case 'list':
        return settings.putChecked(flag, value === '' ? [] : value.split(','))
      case 'choice':
        // Unlike the flag, the file's key is checked only later (validate.ts), and empty means the default, as in etcd.
        if (value === '') return
        break
      case 'choices':
        settings.markSet(flag) // whatever it says, the default is enforced
        return
      default:
    }
  }
  // YAML reads an unquoted `off` as false.
  if (flag === 'proxy' && value === 'false') return settings.markSet(flag)
  if (flag === 'self-signed-cert-validity' && value === 0) return
  settings.putChecked(flag, value)
}
