// Tracks how long each other member has been unreachable. The leader removes those that have been away for longer than
// `--quorate-remove-after`.

import type { Membership } from '../../core/apply/index.ts'
import { type MemberId, hexId, assertAscending } from '../../base/index.ts'
import type { Clock, EventHistory, Status } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import type { LeaderTracker } from '../consensus/leadership.ts'
import type { LeaderPlacement } from '../placement/placement.ts'
import type { AutoMemberChanges } from './auto-member-changes.ts'
import { describeMembers, membersWithoutStableLink, votersOf } from './reconfig-checks.ts'

const CHECK_MS = 1000
/** If this process pauses for longer, all absences are counted from zero again: it could not observe the others. */
const PAUSE_MAX_MS = 10_000
// Otherwise each check would look like a pause, and no absence would ever count.
assertAscending({ CHECK_MS, PAUSE_MAX_MS })
/** Automatic removals leave at least this many voters. With fewer, a cluster does not survive the loss of one. */
const VOTERS_MIN = 3

const TASK = 'remove absent members'

export interface AbsentMemberTrackerParts {
  readonly self: MemberId
  /** Absence after which a member is removed; 0 disables removals. */
  readonly removeAfterMs: number
  readonly membership: Pick<Membership, 'members'>
  readonly placement: Pick<LeaderPlacement, 'isReached' | 'isIsolated'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly eventHistory: EventHistory
  readonly leadership: Pick<LeaderTracker, 'isLeader'>
  readonly autoChanges: AutoMemberChanges
}

export class AbsentMemberTracker {
  readonly #host: AbsentMemberTrackerParts
  #sinceMs = new Map<MemberId, number>()
  #checkedMs = -Infinity

  constructor(host: AbsentMemberTrackerParts) {
    this.#host = host
  }

  /** Returns how long a member has been unreachable, both for this member and for the voters that report to it. */
  lengthMs(id: MemberId): number {
    const sinceMs = this.#sinceMs.get(id)
    return sinceMs === undefined ? 0 : this.#checkedMs - sinceMs
  }

  /** Called several times a second. */
  tick(nowMs: number): void {
    if (nowMs - this.#checkedMs < CHECK_MS) return
    const { self, membership, placement, removeAfterMs, leadership } = this.#host
    // A member that is cut off cannot tell who else is away.
    const isBlind = placement.isIsolated || nowMs - this.#checkedMs > PAUSE_MAX_MS
    const known = isBlind ? new Map<MemberId, number>() : this.#sinceMs
    this.#checkedMs = nowMs
    this.#sinceMs = new Map()
    for (const { id } of membership.members()) {
      if (id !== self && !placement.isReached(id)) this.#sinceMs.set(id, known.get(id) ?? nowMs)
    }
    if (removeAfterMs === 0) return
    if (leadership.isLeader) void this.#removeNext()
    else this.#host.eventHistory.waits(TASK, undefined)
  }

  async #removeNext(): Promise<void> {
    const { eventHistory, autoChanges } = this.#host
    if (this.#dueMembers().length === 0) return eventHistory.waits(TASK, undefined)
    let removed: MemberRecord | undefined
    const refusal = await autoChanges.run(async (): Promise<Status | undefined> => {
      const due = this.#dueMembers()
      const next = due.find(({ isLearner }) => isLearner) ?? due[0]
      if (next === undefined) return undefined
      const why = next.isLearner ? undefined : this.#whyNot(due)
      eventHistory.waits(TASK, why)
      if (why !== undefined) return undefined
      const failed = await autoChanges.remove(next.id)
      if (failed === undefined) removed = next
      return failed
    })
    const isBusy = refusal === errors.tooManyRequests || refusal === errors.notLeader
    if (refusal !== undefined && !isBusy) eventHistory.waits(TASK, refusal.message)
    if (removed === undefined) return
    eventHistory.did('removed a member that was away for too long', {
      'removed-member-id': hexId(removed.id),
      'removed-member-name': removed.name,
      'removed-member-peer-urls': removed.peerUrls,
    })
  }

  #dueMembers(): MemberRecord[] {
    const { membership, removeAfterMs } = this.#host
    return membership.members().filter(({ id }) => this.lengthMs(id) >= removeAfterMs)
  }

  /** Returns why no voter may be removed now: too few would remain, or one of the rest lacks a stable connection. */
  #whyNot(due: readonly MemberRecord[]): string | undefined {
    const voters = votersOf(this.#host.membership)
    const staying = voters.filter((voter) => !due.includes(voter))
    if (staying.length < VOTERS_MIN) return `without ${describeMembers(due)}, fewer than ${VOTERS_MIN} voters remain`
    const unsteady = membersWithoutStableLink(staying, this.#host.autoChanges.facts())
    return unsteady.length === 0 ? undefined : `${describeMembers(unsteady)} must be connected for 5 s first`
  }
}
