// The one place that binds a server (test/architecture/listening.test.ts).

import type { ListenOptions, Server } from 'node:net'

/** Requested listen backlog. The kernel caps it at its own maximum, which Go uses too. Node's default is only 511. */
const BACKLOG = 2 ** 31 - 1

/**
 * Binds `server` for this process alone. By default, the workers of `node:cluster` share each address, even port 0: their
 * clients would reach any of several stores, and a socket that serves as a lock would have several holders.
 * @throws Error with the `code` of the system
 */
export const listen = (server: Server, target: ListenOptions): Promise<void> =>
  new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ ...target, backlog: BACKLOG, exclusive: true }, () => {
      server.removeListener('error', reject)
      resolve()
    })
  })
