// Finds what a server leaves open when it has stopped in order, or has failed to start. The end of its process would
// hide that, but a member that reopens, or one that is embedded, lives on in its process: a forgotten store goes on
// compacting, and a forgotten lock refuses the next start.
//
// Nothing here adds a step to a promise that the server waits for, so the trace of a seed is the same without it.

import { Store } from '#src/core/mvcc/store.ts'
import type { Clock, Logger } from '#src/env/index.ts'
import type { Server, ServerEnvironment } from '#src/server/index.ts'
import { patch } from './patch.ts'

type Watched = Pick<ServerEnvironment, 'clock' | 'logger' | 'fs' | 'directories' | 'openCatalogue'>
type Opening = (...args: unknown[]) => Promise<unknown>
type Closable = Record<string, () => unknown>

/** A store knows its server only by the clock and the logger. Servers may share one of the two, but not both. */
const stores = new WeakMap<Clock, Map<Store, Logger>>()

/** Forgets closed stores, so that their key indexes can be collected. */
function openStoresOf(clock: Clock): Map<Store, Logger> {
  const all = stores.getOrInsertComputed(clock, () => new Map())
  for (const store of all.keys()) if (store.isClosed) all.delete(store)
  return all
}

patch(Store, 'open', (open) => (backend, options, filled) => {
  const opening = open(backend, options, filled)
  opening.then(
    (store) => openStoresOf(options.clock).set(store, options.logger),
    () => undefined,
  )
  return opening
})

/** The things that one server has opened. Its log and its backend count by their files, locks and catalogue. */
export class LeftOpen<Env extends Watched> {
  /** The environment to give to the server. */
  readonly env: Env
  readonly #open = new Set<{ readonly name: string }>()

  constructor(env: Env) {
    const { fs, directories } = env
    this.env = {
      ...env,
      fs: replacing(fs, { open: this.#noting('file'), lock: this.#noting('lock', 'release') }),
      directories: replacing(directories, { hold: this.#noting('directory') }),
      ...(env.openCatalogue && { openCatalogue: this.#noting('catalogue')(env.openCatalogue as Opening) }),
    }
  }

  /** Calls `fail` if something is open once `server` has closed. A start that fails closes its server too. */
  check(server: Server, fail: (text: string) => void): void {
    const close = server.close.bind(server)
    server.close = () => {
      const closed = close()
      server.close = close
      void closed.then(() => {
        const { clock, logger } = this.env
        const names = [...this.#open].map(({ name }) => name)
        for (const owner of openStoresOf(clock).values()) if (owner === logger) names.push('store')
        if (names.length > 0) fail(`has closed, and left open: ${names.join(', ')}`)
      })
      return closed
    }
  }

  /** Wraps a function that opens something, which then counts as open until its method `end` is called. */
  #noting(kind: string, end = 'close'): (open: Opening) => Opening {
    return (open) =>
      (...args) => {
        const note = (opened: unknown): void => {
          const resource = opened as Closable | undefined
          if (resource === undefined) return
          const entry = { name: `${kind} ${String(args[0])}` }
          const close = resource[end]!.bind(resource)
          this.#open.add(entry)
          resource[end] = () => {
            this.#open.delete(entry)
            return close()
          }
        }
        const opening = open(...args)
        opening.then(note, () => undefined)
        return opening
      }
  }
}

/** Returns a view of `owner` with some methods wrapped. Tests go on changing `owner`, so a copy would not do. */
const replacing = <T extends object>(owner: T, wraps: { [Name in keyof T]?: (open: Opening) => Opening }): T =>
  new Proxy(owner, {
    get: (_, name) => {
      const value = owner[name as keyof T]
      if (typeof value !== 'function') return value
      const method = value.bind(owner) as Opening
      return Object.hasOwn(wraps, name) ? wraps[name as keyof T]!(method) : method
    },
  })
