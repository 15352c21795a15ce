// Runs seeds of the simulated cluster, with what the process around it has to provide.

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { KeysInUse } from '#src/api/grpc/keys-in-use.js'
import { seededRandom } from '#src/base/testing.js'
import { PendingProposals } from '#src/member/inflight/pending-proposals.js'
// A server loads these when it needs them. The first load reads real files, which takes no fixed simulated time.
import '#src/server/limits/index.js'
import '#src/storage/encryption/index.js'
import '#src/storage/values/sealed-store.js'
import { type RunOptions, World } from './world.js'

/** Replaces a method until the returned function is called. */
function patch<T extends object, Name extends keyof T>(
  owner: T,
  name: Name,
  wrap: (original: T[Name]) => T[Name],
): () => void {
  const original = owner[name]
  owner[name] = wrap(original)
  syncBuiltinESMExports()
  return () => {
    owner[name] = original
    syncBuiltinESMExports()
  }
}

/** Faults that the product once had, and that the simulation must find again. */
export const BUGS = {
  'a lock key is taken over without a write': () => patch(KeysInUse.prototype, 'isKept', () => () => true),
}

export interface Simulated {
  readonly violations: readonly string[]
  readonly counts: ReadonlyMap<string, number>
  readonly traceHash: string
  readonly simulatedMs: number
}

export async function simulate(
  seed: number,
  options: RunOptions & { readonly bug?: keyof typeof BUGS | undefined } = {},
): Promise<Simulated> {
  const world = new World(seed, options)
  const secrets = seededRandom(seed)
  const restores = [
    // Salts and keys decide which bytes are zero, and so what a torn write looks like.
    patch(crypto, 'randomBytes', () => secrets.bytes as typeof crypto.randomBytes),
    patch(
      PendingProposals.prototype,
      'onTermStart',
      (original) =>
        function (this: PendingProposals, term) {
          const { hasUnsent } = this
          original.call(this, term)
          if (this.hasUnsent && !hasUnsent) world.count('proposal repeated')
        },
    ),
    ...(options.bug === undefined ? [] : [BUGS[options.bug]()]),
  ]
  try {
    const traceHash = await world.run()
    return { violations: world.violations, counts: world.counts, traceHash, simulatedMs: world.timeline.nowMs }
  } finally {
    for (const restore of restores) restore()
  }
}
