// Password hashes (bcrypt) in the format of etcd. A hash takes tens of milliseconds of processor time, so it is
// computed on the thread pool that also writes files: a few at a time, the others wait in a queue.

import { RingQueue } from '../../base/index.js'
import { errors } from '../../proto/index.js'
import { type PasswordHasher, PasswordRefused } from './tokens/api.js'

/** Maximum of hashes computed at once, of the four threads in Node.js' pool; the log needs the others. */
export const HASHES_RUNNING_MAX = 2
/** Maximum of waiting hashes; more are refused. At the default cost the last one waits for half a minute. */
export const HASHES_WAITING_MAX = 1_000

/** bcrypt ignores further bytes. A longer password gets no hash, but matches by its first 72 bytes, as in etcd. */
export const PASSWORD_BYTES_MAX = 72

/** Arbitrary salt and hash, to follow version and cost. */
const NOBODY = '.'.repeat(53)

export type Bcrypt = Pick<typeof import('@node-rs/bcrypt'), 'hash' | 'verify'>

export class BcryptHasher implements PasswordHasher {
  readonly #cost: number
  /**
   * Cost of the last real hash: a check for an unknown user must take as long, also after `--bcrypt-cost` has changed.
   */
  #usualCost: number
  readonly #load: () => Promise<Bcrypt>
  #bcrypt: Promise<Bcrypt> | undefined
  #running = 0
  readonly #waiting = new RingQueue<() => void>()

  /** `cost`: 4 to 31. `load` is called at the first use, since most servers never need the library. */
  constructor(cost: number, load: () => Promise<Bcrypt> = () => import('@node-rs/bcrypt')) {
    this.#load = load
    this.#cost = cost
    this.#usualCost = cost
  }

  async hash(password: string): Promise<Uint8Array> {
    if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX) throw new PasswordRefused(errors.passwordTooLong)
    return storedHash(await this.#queued((bcrypt) => bcrypt.hash(password, this.#cost)))
  }

  matches(password: string, hash: Uint8Array | undefined, gaveUp?: AbortSignal): Promise<boolean> {
    return this.#queued(async (bcrypt) => {
      if (gaveUp?.aborted === true) return false
      const cost = hash === undefined ? undefined : costOf(hash)
      if (hash === undefined || cost === undefined) {
        await bcrypt.verify(password, nobodys(this.#usualCost))
        return false
      }
      this.#usualCost = cost
      return bcrypt.verify(password, hash)
    })
  }

  async #queued<T>(work: (bcrypt: Bcrypt) => Promise<T>): Promise<T> {
    if (this.#running === HASHES_RUNNING_MAX) {
      if (this.#waiting.length >= HASHES_WAITING_MAX) throw new PasswordRefused(errors.tooManyRequests)
      // A finished hash passes its slot on.
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    } else this.#running++
    try {
      this.#bcrypt ??= this.#load()
      return await work(await this.#bcrypt)
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running--
      else next()
    }
  }
}

const nobodys = (cost: number): string => `$2a$${String(cost).padStart(2, '0')}$${NOBODY}`

/** Go's library writes the prefix 2a where this one writes 2y, with the same meaning. */
export const storedHash = (text: string): Uint8Array => Buffer.from(text.replace(/^\$2y\$/, '$2a$'), 'latin1')

const HASH = /^\$2[abxy]\$(0[4-9]|[12]\d|3[01])\$[./A-Za-z0-9]{53}$/

/** Returns undefined for anything but a bcrypt hash, which no password matches. */
function costOf(hash: Uint8Array): number | undefined {
  const cost = HASH.exec(Buffer.from(hash).toString('latin1'))?.[1]
  return cost === undefined ? undefined : Number(cost)
}
