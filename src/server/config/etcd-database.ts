// Parses and checks `--quorate-etcd-database`.

import { MILLISECOND_NS, parseDuration } from './duration.ts'
import { quote } from './go-text.ts'
import type { Settings } from './settings.ts'

const INTERVAL_MIN_MS = 100

/** Returns the flag's value in milliseconds, or `auto`; undefined if it is invalid. */
export function etcdDatabaseMs(settings: Settings): number | 'auto' | undefined {
  const text = settings.get('quorate-etcd-database')
  if (text === 'auto') return text
  const duration = parseDuration(text)
  const ms = duration.ok ? duration.value / MILLISECOND_NS : NaN
  return ms === 0 || ms >= INTERVAL_MIN_MS ? ms : undefined
}

/** Returns an error message if the flag is invalid, or conflicts with encryption at rest. */
export function validateEtcdDatabaseFlag(settings: Settings): string | undefined {
  const ms = etcdDatabaseMs(settings)
  const given = `--quorate-etcd-database is ${quote(settings.get('quorate-etcd-database'))}`
  if (ms === undefined) return `${given}, but must be auto, 0s, or a duration of at least ${INTERVAL_MIN_MS}ms`
  if (ms === 'auto' || ms === 0 || settings.get('quorate-encryption-keys') === '') return undefined
  return `${given}, but etcd's database would hold unencrypted what --quorate-encryption-keys protects: remove one of the two flags`
}
