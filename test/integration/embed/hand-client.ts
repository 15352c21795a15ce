// Clients whose time the test moves, so that none of their timeouts depends on the speed of the machine.
import { connectWith } from '#src/client/index.ts'
import type { HandClock } from '#support/env.ts'
import { nodeFileSystem, stayAwake, systemClock, systemRandom } from '#src/host/index.ts'
import type { ConnectOptions, EtcdClient } from '#src/index.ts'

const HOUR_MS = 3_600_000

/** Like `connect`, with the timers of `hand`. Every host name has the `addresses`. */
export const connectOn = (
  hand: HandClock,
  options: ConnectOptions,
  addresses: readonly string[] = [],
): Promise<EtcdClient> => {
  const clock: typeof systemClock = {
    ...systemClock,
    monotonicMs: () => hand.monotonicMs(),
    after: (delayMs, callback) => hand.after(delayMs, callback),
    // gRPC runs its deadlines on real timers. The client derives them from this time, so they never pass.
    wallMs: () => Date.now() + HOUR_MS,
  }
  const readFile = (path: string): Promise<Uint8Array> => nodeFileSystem().readFile(path)
  const lookup = (): Promise<readonly string[]> => Promise.resolve(addresses)
  return connectWith({ clock, random: systemRandom, stayAwake, readFile, lookup }, options)
}
