// The format of the audit log: one JSON object a line, all in printable ASCII. docs/operating/audit.md explains the
// fields.

import type { Key } from '../../base/index.js'

/** The fields that a search uses. Keys are in the form of `keyText`. */
export interface AuditLine {
  readonly time: string
  readonly member: string
  readonly call: string
  readonly user?: string
  readonly keys?: readonly { readonly op: string; readonly key: string; readonly end?: string }[]
  readonly deleted?: readonly string[]
  readonly [field: string]: unknown
}

/** `call` of the line that stands for dropped ones. */
export const GAP = 'AuditGap'
/** `call` of the line that counts the refused calls without a line. */
export const REFUSALS = 'AuditRefusals'

/** Longest name or user agent in a line, in characters. */
const TEXT_MAX = 512

export const asciiJson = (value: unknown): string =>
  JSON.stringify(value).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** Returns `,"name":value`, or nothing without a value. */
export function field(name: string, value: string | number | boolean | undefined): string {
  if (value === undefined) return ''
  const isLong = typeof value === 'string' && value.length > TEXT_MAX
  return `,"${name}":${asciiJson(isLong ? `${value.slice(0, TEXT_MAX)}...` : value)}`
}

/** Reports whether a range in etcd's form has `wanted`. An empty `end` means one key, `\0` all keys from `key` on. */
export const hasKey = (key: Key, end: Key, wanted: Key): boolean =>
  end === '' ? key === wanted : key <= wanted && (end === '\0' || wanted < end)

/** Reports whether such a range begins within `prefix` or reaches into it. */
export const touchesPrefix = (key: Key, end: Key, prefix: Key): boolean =>
  key.startsWith(prefix) || hasKey(key, end, prefix)

/** Returns undefined for a corrupt line. */
export function parseLine(text: string): AuditLine | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return isLine(value) ? value : undefined
  } catch {
    return undefined
  }
}

const isText = (value: unknown): value is string => typeof value === 'string'
const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null

function isLine(value: unknown): value is AuditLine {
  if (!isObject(value)) return false
  const { time, member, call, user = '', keys = [], deleted = [] } = value
  if (!isText(time) || Number.isNaN(Date.parse(time)) || ![member, call, user].every(isText)) return false
  return Array.isArray(keys) && keys.every(isRange) && Array.isArray(deleted) && deleted.every(isText)
}

function isRange(value: unknown): boolean {
  if (!isObject(value)) return false
  const { op, key, end = '' } = value
  return [op, key, end].every(isText)
}
