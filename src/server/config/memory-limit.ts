// Parses and checks `--quorate-memory-limit`.

import { quote } from './go-text.ts'
import type { Settings } from './settings.ts'

/** Smallest limit under which a member works: Node.js itself takes half of it. */
export const MEMORY_BYTES_MIN = 192 * 1024 * 1024

const SIZE = /^(\d+(?:\.\d+)?) ?(?:([kKMGT])(i?))?B?$/

/** Parses bytes with an optional unit: `M` and `MB` are 10^6, `Mi` and `MiB` 2^20. Undefined for any other text. */
export function parseSize(text: string): number | undefined {
  const [, digits, prefix, binary] = SIZE.exec(text) ?? []
  if (digits === undefined || (prefix === undefined && digits.includes('.'))) return undefined
  const power = prefix === undefined ? 0 : 'KMGT'.indexOf(prefix.toUpperCase()) + 1
  const bytes = Math.round(Number(digits) * (binary === 'i' ? 1024 : 1000) ** power)
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

/** Returns an error message if the flag is not a size, or is too small. */
export function validateMemoryLimit(settings: Settings): string | undefined {
  const text = settings.get('quorate-memory-limit')
  const bytes = text === '' ? 0 : parseSize(text)
  const given = `--quorate-memory-limit is ${quote(text)}`
  if (bytes === undefined) return `${given}, but must be a size such as 536870912, 512MiB, 512Mi or 2GB`
  if (bytes === 0 || bytes >= MEMORY_BYTES_MIN) return undefined
  return `${given} (${bytes} bytes), but Node.js and the smallest buffers need ${MEMORY_BYTES_MIN / 2 ** 20}MiB`
}

/** Returns the limit, or undefined without one. `settings` must have passed `validateMemoryLimit`. */
export const memoryLimitBytes = (settings: Settings): number | undefined =>
  parseSize(settings.get('quorate-memory-limit')) || undefined
