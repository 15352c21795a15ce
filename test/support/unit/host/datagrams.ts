// Test support: a Unix datagram socket like those of systemd, which Node.js cannot open.

import { closeSync, readSync } from 'node:fs'
import { createRequire } from 'node:module'

export const missingDatagrams = process.platform !== 'linux' && 'systemd needs Linux'

const [AF_UNIX, SOCK_DGRAM, SOCK_NONBLOCK, SOCK_CLOEXEC] = [1, 2, 0o4000, 0o2000000]

export class DatagramReceiver {
  readonly #fd: number

  /** An `address` that starts with `@` is abstract. */
  constructor(t: { teardown(end: () => void): void }, address: string) {
    const libc = (createRequire(import.meta.url)('koffi') as typeof import('koffi')).load(null)
    this.#fd = libc.func('int socket(int, int, int)')(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) as number
    t.teardown(() => closeSync(this.#fd))
    const name = Buffer.from(`\0\0${address.replace(/^@/, '\0')}`)
    name.writeUInt16LE(AF_UNIX)
    if (libc.func('int bind(int, void *, int)')(this.#fd, name, name.length) !== 0) throw new Error(`bind ${address}`)
  }

  /** Returns the datagrams that wait. */
  take(): string[] {
    const [found, bytes] = [[] as string[], Buffer.alloc(256 * 1024)]
    try {
      for (;;) found.push(bytes.toString('utf8', 0, readSync(this.#fd, bytes)))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
    }
    return found
  }
}
