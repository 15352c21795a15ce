// Tells operators why the leadership has moved, and which links of the leader are bad. Each step goes to the log, to
// `quorate status` and to `quorate_autopilot_steps_total`.

import { type MemberId, type Term, hexId } from '../../base/index.ts'
import type { Membership } from '../../core/apply/index.ts'
import type { SuspicionCause } from '../../core/raft/index.ts'
import type { EventHistory, Gauge, LabelledMetrics, Logger } from '../../env/index.ts'
import type { TransferDecision, Voter } from './policy.ts'

export interface PlacementReportParts {
  readonly membership: Pick<Membership, 'get'>
  readonly logger: Logger
  readonly eventHistory: EventHistory
  readonly metrics: Pick<LabelledMetrics, 'gauges'>
}

const TASK = 'serve all members'

export class PlacementReport {
  readonly #self: MemberId
  readonly #parts: PlacementReportParts
  readonly #isBad: (to: string) => Gauge
  #bad: readonly MemberId[] = []
  #suspected: { readonly leader: MemberId; readonly cause: SuspicionCause; readonly term: Term } | undefined

  constructor(self: MemberId, parts: PlacementReportParts) {
    this.#self = self
    this.#parts = parts
    const help = '1 while this member leads, and its link to a running voter is down or loses packets.'
    this.#isBad = parts.metrics.gauges('quorate_leader_link_bad', help, ['To'])
  }

  onSuspected(leader: MemberId, cause: SuspicionCause, term: Term): void {
    this.#suspected = { leader, cause, term }
  }

  onElected(term: Term): void {
    const suspected = this.#suspected
    this.#suspected = undefined
    if (suspected?.term !== term - 1) return
    const { eventHistory } = this.#parts
    const fields = { 'old-leader': this.#nameOf(suspected.leader) }
    if (suspected.cause === 'gone') eventHistory.did('took over from a leader whose process had ended', fields)
    else eventHistory.did('took over from a leader that had fallen silent', fields)
  }

  onTransfer({ target, cause }: TransferDecision, bad: readonly Voter[]): void {
    const { logger, eventHistory } = this.#parts
    const to = this.#nameOf(target)
    if (cause === 'priority') return eventHistory.did('handing over to a member of higher priority', { to })
    if (cause === 'links')
      return eventHistory.did('handing over because of bad links', { to, cause: this.#textOf(bad) })
    const fields = { cause, 'transferee-member-id': hexId(target) }
    logger.warn('the disk holds the cluster back; transferring the leadership', { ...fields, event: 'slow-disk' })
    eventHistory.did('handing over because of a slow disk', { to, cause })
  }

  onResigned(target: MemberId): void {
    this.#parts.eventHistory.did('resigned, since the hand-over did not get through', { to: this.#nameOf(target) })
  }

  /** Updates the metric and the status. `bad` are the running voters to which this leader has a bad link. */
  onLinks(bad: readonly Voter[]): void {
    if (bad.length === 0 && this.#bad.length === 0) return
    // Setting the gauge of a removed member would bring back a series that nothing removes again.
    const isListed = (id: MemberId): boolean => this.#parts.membership.get(id) !== undefined
    for (const id of this.#bad.filter(isListed)) this.#isBad(hexId(id)).set(0)
    this.#bad = bad.map(({ id }) => id)
    for (const id of this.#bad.filter(isListed)) this.#isBad(hexId(id)).set(1)
    this.#parts.eventHistory.waits(TASK, bad.length === 0 ? undefined : this.#textOf(bad))
  }

  #textOf(bad: readonly Voter[]): string {
    const own = this.#nameOf(this.#self)
    const state = ({ link }: Voter): string => (link === 'down' ? 'is down' : 'loses packets')
    return bad.map((voter) => `the link between ${own} and ${this.#nameOf(voter.id)} ${state(voter)}`).join('; ')
  }

  #nameOf(id: MemberId): string {
    return this.#parts.membership.get(id)?.name || hexId(id)
  }
}
