// Keys for tests.

import { createHash } from 'node:crypto'
import type { SecretKey } from '#src/storage/encryption/cipher.ts'

/** Returns the same key for the same `seed`. */
export const testKey = (id: string, seed = id): SecretKey => ({
  id,
  secret: createHash('sha256').update(seed).digest(),
})

export const keyFileText = (...keys: readonly SecretKey[]): string =>
  keys.map(({ id, secret }) => `${id}: ${Buffer.from(secret).toString('base64')}\n`).join('')
