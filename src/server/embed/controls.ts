// Controls that embedded servers and clusters share: client, clock, faults and fixtures.

import { LinkedClient, ServerChannel } from '../../client/index.ts'
import { sleep } from '../../env/index.ts'
import { stayAwake, systemClock } from '../../host/index.ts'
import type { Embedded } from './api.ts'
import type { EmbeddedMember } from './embedded-member.ts'
import { dump, load } from './fixtures.ts'
import { LocalLink } from './local-link.ts'
import type { AdvanceableClock } from './advanceable-clock.ts'
import { reset, setNoSpace } from './reset.ts'
import type { SlowDisk } from './slow-disk.ts'

/** Default timeout of a call, as for clients that connect by URL. */
const TIMEOUT_MS = 10_000
/** Longest real time that `advance` waits for expired leases to be revoked. Jest and Vitest give a test only 5 s. */
const REVOCATIONS_MS_MAX = 4_000
const REVOCATIONS_POLL_MS = 1
/**
 * If the simulated disk is slower than this, `advance` does not wait for expired leases to be revoked. A test that
 * stalls the disk would otherwise spend its time in that wait.
 */
const DISK_LATENCY_MS_MAX = 500

export interface ControlParts {
  readonly members: readonly EmbeddedMember[]
  readonly clock: AdvanceableClock
  /** In-memory disk; undefined with a data directory. */
  readonly disk: SlowDisk | undefined
  readonly stop: () => Promise<void>
}

export interface Controls extends Embedded {
  /** Like `close`, but closes the client immediately, without letting `client.lead` finish its work or resign. */
  closeAtOnce(): Promise<void>
}

export function createControls({ members, clock, disk, stop }: ControlParts): Controls {
  // The client uses real time: advancing the clock only affects the servers.
  const links = members.map((member) => new LocalLink(() => member.channel))
  const channel = new ServerChannel({ links, clock: systemClock, stayAwake, timeoutMs: TIMEOUT_MS })
  const client = new LinkedClient(channel)
  const slowDisk = (delayMs: number): void => {
    if (disk === undefined) throw new Error('only the log and the store in memory can be slowed down')
    if (!(delayMs >= 0)) throw new RangeError('a delay is 0 or more milliseconds')
    disk.delayMs = delayMs
  }
  const close = async (): Promise<void> => {
    // Close the client first: `client.lead` needs a running member to resign from its election.
    await client.close()
    await stop()
  }
  return {
    client,
    clock: {
      advance: async (ms) => {
        const revoked = revocationWait(members, disk)
        // With a real disk, wait for the revocations after each step. If the clock ran ahead of a pending write, the
        // member would take the disk for stalled.
        await clock.advance(ms, disk === undefined ? revoked : undefined)
        await revoked()
        await client.renewLeases()
      },
    },
    faults: {
      dropWatches: () => {
        for (const member of members) member.dropWatches()
      },
      noSpace: async (isFull = true) => {
        const id = members.find(({ isRunning }) => isRunning)?.id
        if (id === undefined) throw new Error('no member is running')
        await setNoSpace(client, id, isFull)
      },
      slowDisk,
    },
    reset: async () => {
      if (disk !== undefined) disk.delayMs = 0
      await reset(client)
    },
    load: (fixture) => load(client, fixture),
    dump: (prefix) => dump(client, prefix),
    close,
    closeAtOnce: async () => {
      await channel.close()
      await stop()
    },
    [Symbol.asyncDispose]: close,
  }
}

/** Returns a function that waits until the expired leases are revoked. Its calls share one time limit. */
function revocationWait(members: readonly EmbeddedMember[], disk: SlowDisk | undefined): () => Promise<void> {
  let leftMs = REVOCATIONS_MS_MAX
  return async () => {
    while (leftMs > 0 && members.some((member) => member.revokeExpiredLeases())) {
      if (disk !== undefined && disk.latencyMs > DISK_LATENCY_MS_MAX) return
      const startMs = systemClock.monotonicMs()
      await sleep(systemClock, REVOCATIONS_POLL_MS).finally(stayAwake())
      leftMs -= systemClock.monotonicMs() - startMs
    }
  }
}
