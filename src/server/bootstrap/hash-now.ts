// Hashes the plain passwords in logs of etcd 3.4, while their entries are applied.

import { createRequire } from 'node:module'
import { toEtcdBcryptHash } from '../../core/auth/index.ts'

/** Hashes a password synchronously, which blocks the event loop. Each member picks its own salt, as in etcd 3.4. */
export function hashNow(password: string, cost: number): Uint8Array {
  const bcrypt = createRequire(import.meta.url)('@node-rs/bcrypt') as Pick<typeof import('@node-rs/bcrypt'), 'hashSync'>
  return toEtcdBcryptHash(bcrypt.hashSync(password, cost))
}
