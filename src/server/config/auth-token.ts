// Parses `--auth-token`: the kind of tokens, followed by options for signed ones:
// `jwt,sign-method=RS256,priv-key=file,pub-key=file,ttl=5m`.

import { MILLISECOND_NS, MINUTE_NS, parseDuration } from './duration.ts'
import { type ParseResult, parseFailure, parseSuccess } from './go-number.ts'
import { compareText } from './go-text.ts'
import { type DeferredLogLine, line } from './outcome.ts'
import type { AuthTokenConfig } from './server-config.ts'

const INVALID = 'auth: invalid auth options'
const JWT_TTL_NS = 5 * MINUTE_NS
const JWT_OPTIONS: ReadonlySet<string> = new Set(['sign-method', 'pub-key', 'priv-key', 'ttl'])

/** Parses the value of `--auth-token`, and appends to `lines` the warnings and errors that etcd logs for it. */
export const parseAuthToken = (text: string, lines: DeferredLogLine[]): ParseResult<AuthTokenConfig> => {
  const options = optionsOf(text, lines)
  if (options === undefined) return refuse(lines)
  const kind = text.split(',', 1)[0]!
  switch (kind) {
    case '':
      return parseSuccess({ kind: 'none' })
    case 'simple':
      return parseSuccess({ kind: 'simple' })
    case 'jwt':
      return jwtConfig(options, lines)
    default:
      lines.push(line('warn', 'unknown token type', { type: kind, error: INVALID }))
      return refuse(lines)
  }
}

const refuse = (lines: DeferredLogLine[]): ParseResult<AuthTokenConfig> => {
  lines.push(line('warn', 'failed to create token provider', { error: INVALID }))
  return parseFailure(INVALID)
}

/** Parses the options. Returns undefined if one is not a pair or appears twice. */
const optionsOf = (text: string, lines: DeferredLogLine[]): ReadonlyMap<string, string> | undefined => {
  const options = new Map<string, string>()
  for (const option of text.split(',').slice(1)) {
    const [name = '', value, ...rest] = option.split('=')
    if (value === undefined || rest.length > 0) {
      lines.push(line('error', 'invalid token option', { option: text }))
      return undefined
    }
    if (options.has(name)) {
      lines.push(line('error', 'invalid token option', { option: text, 'duplicate-parameter': name }))
      return undefined
    }
    options.set(name, value)
  }
  return options
}

const jwtConfig = (options: ReadonlyMap<string, string>, lines: DeferredLogLine[]): ParseResult<AuthTokenConfig> => {
  const given = (name: string): string => options.get(name) ?? ''
  const ttl = given('ttl') === '' ? parseSuccess(JWT_TTL_NS) : parseDuration(given('ttl'))
  if (!ttl.ok) {
    lines.push(line('error', 'problem loading JWT options', { error: ttl.error }))
    return refuse(lines)
  }
  const keys = [...options.keys()].filter((name) => !JWT_OPTIONS.has(name)).sort(compareText)
  if (keys.length > 0) lines.push(line('warn', 'unknown JWT options', { keys }))
  return parseSuccess({
    kind: 'jwt',
    signMethod: given('sign-method'),
    publicKeyFile: given('pub-key'),
    privateKeyFile: given('priv-key'),
    ttlMs: ttl.value / MILLISECOND_NS,
  })
}
