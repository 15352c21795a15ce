// Reads the configuration file: YAML, which includes JSON. With a file, flags and environment variables are ignored.

import { errorText } from '../../base/index.js'
import { type FileEntry, readDocument } from './file-schema.js'
import { parseGates } from './feature-gates.js'
import { type FlagName, rowOf } from './flag-table.js'
import { sortedUnique } from './go-text.js'
import { type ExitOutcome, type DeferredLine, exit, line } from './outcome.js'
import type { Settings } from './settings.js'
import { parseUrlList, urlTexts } from './urls.js'
import { parseYaml } from './yaml-document.js'

/** Reads a file. May throw the errors of `node:fs`. */
export type ReadFile = (path: string) => Uint8Array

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
 * Applies the file at `path` to `settings`, and adds a log line for each unknown key. Returns an error for `failed to
 * verify flags`, or the exit of the process.
 */
export const applyConfigFile = (
  path: string,
  readFile: ReadFile,
  settings: Settings,
  lines: DeferredLine[],
): string | ExitOutcome | undefined => {
  let bytes: Uint8Array
  try {
    bytes = readFile(path)
  } catch (error) {
    return fileError(path, error)
  }
  const document = parseYaml(bytes)
  if (!document.ok) return document.error
  const { entries, unknown, error } = readDocument(document.value)
  for (const { path: key, nearest } of unknown) {
    const meant = nearest === undefined ? {} : { 'did-you-mean': nearest }
    lines.push(line('warn', 'the configuration file has an unknown key, which is ignored', { key, ...meant }))
  }
  if (error !== undefined) return `error unmarshaling JSON: while decoding JSON: ${error}`
  const texts = new Map<FlagName, string>()
  for (const entry of entries) store(entry, settings, texts)
  const gates = texts.get('feature-gates')
  if (gates !== undefined && gates !== '') {
    const parsedGates = parseGates(gates)
    if (!parsedGates.ok) return parsedGates.error
    settings.put('feature-gates', parsedGates.value)
  }
  if (hasNull(document.value, 'peer-transport-security')) return 'invalid peer-transport-security'
  for (const [flag, shownAs] of URL_KEYS) {
    const value = texts.get(flag)
    if (value === undefined || value === '') continue
    const urls = parseUrlList(value, false)
    if (!urls.ok) return exit(1, { stderr: `unexpected error setting up ${shownAs}: ${urls.error}\n` })
    settings.putChecked(flag, urls.value)
  }
  const origins = texts.get('cors')
  if (origins !== undefined && origins !== '' && origins !== '*') {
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
  const row = rowOf(flag)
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
      case 'choice':
        // etcd checks this key by the other rules and treats an empty value as the default.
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

/** etcd's message for a file that cannot be read. */
const fileError = (path: string, error: unknown): string => {
  switch ((error as { readonly code?: unknown } | undefined)?.code) {
    case 'ENOENT':
      return `open ${path}: no such file or directory`
    case 'EACCES':
      return `open ${path}: permission denied`
    case 'EISDIR':
      return `read ${path}: is a directory`
    case 'ENOTDIR':
      return `open ${path}: not a directory`
    default:
      return `open ${path}: ${errorText(error)}`
  }
}
