// Disarms the NOSPACE alarm once there is room again (--quorate-auto-disarm), instead of `etcdctl defrag` and
// `etcdctl alarm disarm`. Each member checks its own store and disarms its own alarm. A member that has left the
// cluster cannot, so any other member disarms it.
//
// The write that exceeds the quota may raise the alarm of only one member, although the others are just as full. They
// stay full until they defragment, as the quota counts a store's peak size since its last defragmentation. So they
// raise their own alarms too, and the cluster takes writes again when the last member has space. Otherwise the next
// write would bring the alarm back.

import type { AlarmSet, Membership } from '../core/apply/index.ts'
import { type MemberId, hexId } from '../base/index.ts'
import type { Clock, EventHistory, Logger, Timer } from '../env/index.ts'
import type { Store } from '../core/mvcc/index.ts'
import { etcdserverpb } from '../proto/index.ts'
import { repeat } from './auto-compactor.ts'
import type { Proposer } from './inflight/proposer.ts'
import type { NoSpaceAlarm } from './no-space.ts'
import { endNoSpaceRequest } from './requests.ts'

const { NOSPACE } = etcdserverpb.AlarmType

const CHECK_EVERY_MS = 1000
/** Least time between two warnings. On a full disk every check fails, and would log one each second. */
const WARN_EVERY_MS = 60_000
/**
 * Fractions of the quota. A member disarms its alarm when its store is below `ROOM_BELOW`. While another member has the
 * alarm, it raises its own at `FULL_FROM`. The gaps between these and the whole quota keep the alarm from flapping.
 */
const ROOM_BELOW = 0.8
const FULL_FROM = 0.9
const TASK = 'end the alarm NOSPACE'

export interface AutoDisarmOptions {
  readonly self: MemberId
  readonly clock: Clock
  readonly logger: Logger
  readonly eventHistory: EventHistory
  readonly store: Pick<Store, 'inUseBytes' | 'allocatedBytes'>
  readonly alarms: AlarmSet
  readonly membership: Pick<Membership, 'get'>
  readonly noSpace: Pick<NoSpaceAlarm, 'raiseOwn'>
  readonly proposer: Pick<Proposer, 'submitAsync'>
  readonly quotaBytes: number
  /** Free space on the disk; undefined without a disk. */
  readonly space?: { readonly hasHeadroom: boolean } | undefined
  /** Reclaims the space of deleted data. */
  readonly reclaim: () => Promise<void>
}

export function startAutoDisarm(options: AutoDisarmOptions): Timer {
  const { clock, logger } = options
  const disarm = new AutoDisarm(options)
  let warnedMs = -Infinity
  return repeat(clock, CHECK_EVERY_MS, () =>
    disarm.check().catch((error: unknown) => {
      if (clock.monotonicMs() - warnedMs < WARN_EVERY_MS) return
      warnedMs = clock.monotonicMs()
      logger.warn('failed to reclaim disk space', { error, event: 'calls-refused' })
    }),
  )
}

class AutoDisarm {
  readonly #options: AutoDisarmOptions
  /** The store's `inUseBytes` at the last check; undefined without an alarm. */
  #lastBytes: number | undefined
  /** `inUseBytes` before the last defragmentation. While it stays the same, another one would free nothing. */
  #reclaimedAtBytes: number | undefined

  constructor(options: AutoDisarmOptions) {
    this.#options = options
  }

  async check(): Promise<void> {
    const { alarms, store, self, noSpace, quotaBytes, reclaim, space } = this.#options
    if (!alarms.has(NOSPACE)) {
      this.#lastBytes = this.#reclaimedAtBytes = undefined
      return this.#wait(undefined)
    }
    const isFull = store.allocatedBytes >= FULL_FROM * quotaBytes
    if (isFull && !alarms.has(NOSPACE, self)) await noSpace.raiseOwn()
    const { inUseBytes } = store
    // A compaction shrinks the store gradually. Wait for its end, so that one defragmentation is enough.
    const isShrinking = this.#lastBytes === undefined || inUseBytes < this.#lastBytes
    this.#lastBytes = inUseBytes
    if (inUseBytes >= ROOM_BELOW * quotaBytes)
      return this.#wait('the live data fills the quota: compact, or delete keys')
    if (isShrinking) return
    const mayFreeDisk = space?.hasHeadroom === false && inUseBytes !== this.#reclaimedAtBytes
    if (mayFreeDisk || store.allocatedBytes >= ROOM_BELOW * quotaBytes) {
      await reclaim()
      this.#reclaimedAtBytes = inUseBytes
    }
    if (space?.hasHeadroom === false) return this.#wait('the disk is low: compact, delete keys, or free space on it')
    for (const { memberId } of alarms.list(NOSPACE)) await this.#maybeEnd(memberId)
    const [other] = alarms.list(NOSPACE)
    this.#wait(other && `member ${hexId(other.memberId)} has no room, or does not end its alarm by itself`)
  }

  async #maybeEnd(id: MemberId): Promise<void> {
    const { self, membership, proposer, eventHistory, store, quotaBytes } = this.#options
    if (id !== self && membership.get(id) !== undefined) return
    const { response } = await proposer.submitAsync(endNoSpaceRequest(id))
    // Another member may have disarmed it first.
    if (!(response instanceof etcdserverpb.AlarmResponse) || response.alarms.length === 0) return
    const sizes = { 'in-use-bytes': store.inUseBytes, 'quota-bytes': quotaBytes }
    eventHistory.did('ended the alarm NOSPACE', { 'alarm-member-id': hexId(id), ...sizes })
  }

  #wait(why: string | undefined): void {
    this.#options.eventHistory.waits(TASK, why, 'space-alarm')
  }
}
