// Tells operators how far a member lags, and how long it will take to catch up: in the log and in `quorate status`. The
// leader reports this as well as the lagging member, since a member that is joining serves no requests yet.

import { type Index, type MemberId, NO_INDEX, formatMs, hexId, humanBytes } from '../../base/index.ts'
import type { Membership } from '../../core/apply/index.ts'
import type { EventHistory, PeerNetwork } from '../../env/index.ts'
import type { CatchUp } from './catch-up.ts'
import type { RaftDriver } from './raft-driver.ts'

/** Interval of the reports. A member lags when it lacks an entry that was committed this long ago. */
const PERIOD_MS = 5000
const OWN_TASK = 'catch up with the leader'
const LEADER_TASK = 'bring members up to date'

/** A snapshot on its way from or to another member. */
export interface TransferProgress {
  readonly peer: MemberId
  readonly doneBytes: number
  /** Estimated size of the whole snapshot; 0 if the sender has given none. */
  readonly sizeBytes: number
}

export interface CatchUpReportParts {
  readonly driver: Pick<RaftDriver, 'node'>
  readonly catchUp: Pick<CatchUp, 'leaderCommit'>
  readonly snapshots: {
    readonly outgoing: readonly TransferProgress[]
    readonly incoming: TransferProgress | undefined
  }
  readonly membership: Pick<Membership, 'get'>
  readonly network: Pick<PeerNetwork<never>, 'activeSinceMs'>
  readonly eventHistory: Pick<EventHistory, 'waits'>
}

/** What one member still has to receive in order to catch up. */
interface Lag {
  readonly id: MemberId
  readonly unit: 'bytes' | 'entries'
  /** Remaining bytes or entries; undefined when that is not known. */
  readonly left: number | undefined
  readonly text: string
}

export class CatchUpReport {
  readonly #parts: CatchUpReportParts
  #reportedMs = -Infinity
  #reported: readonly Lag[] = []
  /** The commit index at the last report. */
  #reportedCommit: number = NO_INDEX

  constructor(parts: CatchUpReportParts) {
    this.#parts = parts
  }

  /**
   * Reports every `PERIOD_MS`. Called several times a second, so that a report is withdrawn as soon as no member lags.
   */
  tick(nowMs: number): void {
    const { driver, eventHistory, membership } = this.#parts
    const elapsedMs = nowMs - this.#reportedMs
    if (elapsedMs < PERIOD_MS && (this.#reported.length === 0 || this.#lags().length > 0)) return
    const lags = this.#lags()
    const own: string[] = []
    const others: string[] = []
    for (const lag of lags) {
      const before = this.#reported.find(({ id, unit }) => id === lag.id && unit === lag.unit)?.left
      const text = lag.text + outlook(lag, before, elapsedMs)
      if (lag.id === driver.node.id) own.push(`it ${text}`)
      else others.push(`${membership.get(lag.id)?.name || hexId(lag.id)} ${text}`)
    }
    this.#reported = lags
    this.#reportedMs = nowMs
    this.#reportedCommit = this.#committed()
    eventHistory.waits(OWN_TASK, own[0])
    eventHistory.waits(LEADER_TASK, others.length === 0 ? undefined : others.join('; '))
  }

  #committed(): number {
    const { driver, catchUp } = this.#parts
    return Math.max(driver.node.committed, catchUp.leaderCommit)
  }

  #lags(): Lag[] {
    const { driver, network, snapshots } = this.#parts
    const { node } = driver
    const behind = (id: MemberId, index: Index): Lag[] => {
      const left = this.#committed() - index
      return index < this.#reportedCommit ? [{ id, unit: 'entries', left, text: `is ${left} entries behind` }] : []
    }
    if (snapshots.incoming !== undefined) return [transferLag(node.id, snapshots.incoming)]
    if (node.role !== 'leader')
      return network.activeSinceMs(node.leader) === undefined ? [] : behind(node.id, node.applied)
    const fed = node
      .status()
      .progress.filter(({ id, state }) => state === 'replicate' && network.activeSinceMs(id) !== undefined)
    return [
      ...snapshots.outgoing.map((transfer) => transferLag(transfer.peer, transfer)),
      ...fed.flatMap(({ id, match }) => behind(id, match)),
    ]
  }
}

function transferLag(id: MemberId, { doneBytes, sizeBytes }: TransferProgress): Lag {
  const left = doneBytes < sizeBytes ? sizeBytes - doneBytes : undefined
  const size = left === undefined ? '' : ` of about ${humanBytes(sizeBytes)}`
  return { id, unit: 'bytes', left, text: `has received ${humanBytes(doneBytes)} of a snapshot${size}` }
}

function outlook({ unit, left }: Lag, before: number | undefined, elapsedMs: number): string {
  if (left === undefined || before === undefined) return ''
  if (left < before) return `, about ${formatMs(1000 * Math.ceil((left * elapsedMs) / (before - left) / 1000))} left`
  return unit === 'bytes' ? '' : ', and cannot keep up: it needs a faster link, disk or CPU, or fewer writes'
}
