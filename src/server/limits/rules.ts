// Parses the file of --quorate-limits-file: YAML that maps the name of each rule to its fields.
//
//   events:                                      operator:
//     prefix: /registry/events/                    user: operator
//     bytes: { soft: 400MiB, hard: 500MiB }        requests-per-second: { hard: 200 }

import {
  type Key,
  type ParseResult,
  type IpNetwork,
  decodeTextFile,
  keyOf,
  nearestName,
  parseFailure,
  parseNetwork,
  parseSuccess,
  quote,
} from '../../base/index.ts'
import { CLIENT_TEXT_MAX, type ClientName } from '../../telemetry/activity/index.ts'
import { YAML_FAILURE, parseSize, parseYaml } from '../config/index.ts'

/** Maximum number of rules for clients, because every call is compared with each of them. */
export const CLIENT_RULES_MAX = 64
export const REQUEST_RATE = 'requests-per-second'
export const WRITE_RATE = 'writes-per-second'

/** The two levels of a limit; Infinity for one that is not set. */
export interface LimitLevels {
  readonly soft: number
  readonly hard: number
}

export interface PrefixRule {
  readonly name: string
  readonly prefix: Key
  readonly limits: readonly (readonly [resource: (typeof PREFIX_LIMITS)[number], levels: LimitLevels])[]
}

export interface ClientRule {
  readonly name: string
  /** The rule applies to clients that match all patterns. `app*` matches by prefix, and `*` any non-empty value. */
  readonly patterns: readonly (readonly [field: keyof ClientName, pattern: string | IpNetwork])[]
  readonly rate: LimitLevels
}

export interface Rules {
  readonly prefixes: readonly PrefixRule[]
  readonly clients: readonly ClientRule[]
  /** Warnings about rules that are probably mistaken. They are not errors, so that an existing file keeps working. */
  readonly doubts: readonly { readonly rule: string; readonly cause: string }[]
}

const CLIENT_FIELDS = ['user', 'certificate', 'address', 'agent'] as const
const PREFIX_LIMITS = ['bytes', 'keys', WRITE_RATE] as const
/**
 * Valid rule names. They appear in metrics and errors, which must not reveal keys. Slashes are forbidden to keep
 * operators from naming a rule after its prefix.
 */
const NAME = /^[\w.-]{1,63}$/

/** Pseudo-addresses of clients: `@` on a Unix socket, and `process` inside the program of an embedded member. */
const LOCAL_ADDRESSES = ['@', 'process']

class WrongRule extends Error {}

type Fields = ReadonlyMap<unknown, unknown>

export function parseRules(bytes: Uint8Array): ParseResult<Rules> {
  const rules = rulesIn(bytes)
  if (rules.ok) return rules
  // Give a better error for a number such as `100,000`. Within { }, YAML splits it at the comma, and the error would be
  // about an unknown field "0".
  const lines = decodeTextFile(bytes).split('\n')
  const i = lines.findIndex((line) => /^[^#]*\b(?:soft|hard)["']?: *\d+,\d/.test(line))
  return i < 0 ? rules : parseFailure(`line ${i + 1}: a number has a comma; write it as in 100000 or 1536MiB`)
}

function rulesIn(bytes: Uint8Array): ParseResult<Rules> {
  const document = parseYaml(bytes, { isStrict: true })
  if (!document.ok) return parseFailure(document.error.replace(YAML_FAILURE, ''))
  const { content } = document.value
  if (content !== null && !(content instanceof Map))
    return parseFailure('the file must map the name of each rule to its fields')
  const prefixes: PrefixRule[] = []
  const clients: ClientRule[] = []
  const doubts: Rules['doubts'][number][] = []
  for (const [name, fields] of (content ?? []) as Fields) {
    try {
      if (typeof name !== 'string' || !NAME.test(name))
        throw new WrongRule('a name must be a text of 1 to 63 letters, digits, "_", "." and "-"')
      const known = fieldsOf(fields, ['prefix', ...PREFIX_LIMITS, ...CLIENT_FIELDS, REQUEST_RATE])
      if (known.has('prefix')) prefixes.push(prefixRule(name, known))
      else clients.push(clientRule(name, known))
      for (const field of ['prefix', ...CLIENT_FIELDS] as const) {
        const doubt = known.has(field) ? doubtOf(field, textOf(known, field)) : undefined
        if (doubt !== undefined) doubts.push({ rule: name, cause: `${field} ${doubt}` })
      }
    } catch (error) {
      if (error instanceof WrongRule) return parseFailure(`rule ${quote(String(name))}: ${error.message}`)
      throw error
    }
  }
  if (clients.length > CLIENT_RULES_MAX)
    return parseFailure(`the file has more than ${CLIENT_RULES_MAX} rules for clients`)
  return parseSuccess({ prefixes, clients, doubts })
}

function prefixRule(name: string, fields: Fields): PrefixRule {
  const foreign = [...CLIENT_FIELDS, REQUEST_RATE].find((field) => fields.has(field))
  if (foreign === REQUEST_RATE)
    throw new WrongRule(`${REQUEST_RATE} belongs into a rule without prefix; a prefix has ${WRITE_RATE}`)
  if (foreign !== undefined) throw new WrongRule(`${foreign} belongs into a rule without prefix`)
  const limits = PREFIX_LIMITS.filter((one) => fields.has(one)).map((one) => [one, levelsOf(fields, one)] as const)
  if (limits.length === 0) throw new WrongRule(`a rule with prefix needs bytes, keys or ${WRITE_RATE}`)
  return { name, prefix: keyOf(Buffer.from(withoutStars(textOf(fields, 'prefix')))), limits }
}

function clientRule(name: string, fields: Fields): ClientRule {
  const foreign = PREFIX_LIMITS.find((field) => fields.has(field))
  if (foreign !== undefined) throw new WrongRule(`${foreign} needs a prefix`)
  const patterns = CLIENT_FIELDS.filter((one) => fields.has(one)).map((one) => [one, textOf(fields, one)] as const)
  if (patterns.length === 0) throw new WrongRule(`it needs prefix, or one of ${CLIENT_FIELDS.join(', ')}`)
  const misplaced = patterns.find(([, pattern]) => pattern.slice(0, -1).includes('*'))
  if (misplaced !== undefined) throw new WrongRule(`${misplaced[0]} may have a * only at its end`)
  if (!fields.has(REQUEST_RATE)) throw new WrongRule(`a rule for clients needs ${REQUEST_RATE}`)
  const withNetworks = patterns.map(([field, text]) => {
    const network = field === 'address' ? parseNetwork(text) : undefined
    return [field, network?.ok === true ? network.value : text] as const
  })
  return { name, patterns: withNetworks, rate: levelsOf(fields, REQUEST_RATE) }
}

/** Removes any trailing `*`, which is redundant at the end of a prefix. */
function withoutStars(text: string): string {
  let end = text.length
  while (text[end - 1] === '*') end--
  return text.slice(0, end)
}

/** Returns a warning if the pattern `text` looks like a mistake, and is unlikely to match anything. */
function doubtOf(field: 'prefix' | keyof ClientName, text: string): string | undefined {
  const start = withoutStars(text)
  const isOpen = start !== text
  if (text !== text.trim()) return 'starts or ends with white space'
  if (start.includes('*')) return 'has a * before its end, where it is no wildcard'
  if (/^\^|(?:^|\/)\.[*+]$/.test(text)) return 'is plain text, not a regular expression'
  if (field === 'prefix') return undefined
  if (start.length > CLIENT_TEXT_MAX) return `is longer than the ${CLIENT_TEXT_MAX} characters that are compared`
  if (field === 'certificate' && /^\/?CN ?=/.test(text)) return 'is the common name alone, without CN='
  if (field !== 'address' || LOCAL_ADDRESSES.includes(text)) return undefined
  if (isOpen)
    return /^(?:(?:\d{1,3}\.){0,3}\d{0,3}|[\da-f:]*)$/.test(start) ? undefined : 'is not the start of an IP address'
  if (text === '0.0.0.0' || text === '::') return `is no address of a client; ${text}/0 is the network of all`
  const network = parseNetwork(text)
  return network.ok ? undefined : network.error
}

function fieldsOf(value: unknown, known: readonly string[], what = 'it'): Fields {
  if (!(value instanceof Map) || value.size === 0) throw new WrongRule(`${what} needs fields: ${known.join(', ')}`)
  for (const field of (value as Fields).keys()) {
    if (typeof field === 'string' && known.includes(field)) continue
    const nearest = nearestName(String(field), known)
    const hint = nearest === undefined ? `known are ${known.join(', ')}` : `did you mean ${nearest}?`
    throw new WrongRule(`unknown field ${quote(String(field))}; ${hint}`)
  }
  return value as Fields
}

function textOf(fields: Fields, field: string): string {
  const value = fields.get(field)
  if (typeof value !== 'string') throw new WrongRule(`${field} must be a text; put it in quotes`)
  return value
}

function levelsOf(fields: Fields, resource: string): LimitLevels {
  const levels = fieldsOf(fields.get(resource), ['soft', 'hard'], resource)
  const [soft, hard] = ['soft', 'hard'].map((level) => {
    if (!levels.has(level)) return Infinity
    const value = levels.get(level)
    const text = typeof value === 'bigint' || typeof value === 'string' ? String(value) : ''
    const amount = resource === 'bytes' || /^\d+$/.test(text) ? parseSize(text) : undefined
    if (amount !== undefined) return amount
    const form = resource === 'bytes' ? 'a size such as 500MiB' : 'a whole number such as 1000'
    throw new WrongRule(`${resource}: ${level} must be ${form}`)
  }) as [number, number]
  if (soft !== Infinity && soft > hard) throw new WrongRule(`${resource}: soft is above hard`)
  return { soft, hard }
}
