// Reports the members that this one refuses because their release is too old (net/peer/release.ts).

import { type MemberProblem, memberProblem } from '../../api/status/index.ts'
import { BUILD, hexId } from '../../base/index.ts'
import type { EventHistory } from '../../env/index.ts'
import type { Member } from '../../member/index.ts'
import type { PeerNetworkOptions, RaftNetwork } from '../../net/index.ts'

const TASK = 'link to the other members'

export class OlderMembers {
  /** A new member among old ones never gets ready, so a refusal during the start is also reported as a wait. */
  readonly networkHooks: Pick<PeerNetworkOptions, 'onOlderRelease'> = {
    onOlderRelease: () => {
      if (this.#isStarting) this.#eventHistory.waits(TASK, this.#text())
    },
  }
  readonly #eventHistory: EventHistory
  readonly #parts: () => { readonly member: Member; readonly network: RaftNetwork }
  #isStarting = true

  constructor(eventHistory: EventHistory, parts: () => { readonly member: Member; readonly network: RaftNetwork }) {
    this.#eventHistory = eventHistory
    this.#parts = parts
  }

  get problems(): MemberProblem[] {
    const text = this.#text()
    return text === undefined ? [] : [memberProblem('older-member', text)]
  }

  /** Ends the wait: this member has reached a quorum without the older ones. */
  onStarted(): void {
    this.#isStarting = false
    this.#eventHistory.waits(TASK, undefined)
  }

  #text(): string | undefined {
    const { member, network } = this.#parts()
    const names = (network.linkInspector?.links() ?? [])
      .flatMap(({ id, isOlder }) => (isOlder ? member.state.membership.get(id)?.name || hexId(id) : []))
      .sort()
    if (names.length === 0) return undefined
    const [run, them] = names.length === 1 ? ['runs', 'it'] : ['run', 'them']
    return `${names.join(' and ')} ${run} a release that is too old; stop ${them}, and start ${them} with quorate ${BUILD.version}`
  }
}
