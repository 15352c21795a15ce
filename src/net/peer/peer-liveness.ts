// Follows the process behind one member: what it supports, and whether it has ended.
//
// Silence proves nothing, and neither does one broken connection. A process counts as gone when its own streams have
// ended and a dial is refused or closed before the handshake, or when another process has taken its place.

import type { MemberId } from '../../base/index.ts'
import type { LeadershipRank } from '../../env/index.ts'
import type { NetworkHooks } from './context.ts'
import type { FailoverHandshakeFields } from './handshake.ts'

export class PeerLiveness {
  /** Whether the member takes part in fast failover, as of its last handshake; undefined before the first. */
  failsOverFast: boolean | undefined
  rank: LeadershipRank | undefined
  readonly #id: MemberId
  readonly #hooks: Pick<NetworkHooks, 'hears' | 'onGone'>
  #incarnationId = 0n
  #isRefusing = false

  constructor(id: MemberId, hooks: Pick<NetworkHooks, 'hears' | 'onGone'>) {
    this.#id = id
    this.#hooks = hooks
  }

  /** Records a handshake with the member. A new incarnation ID means that its previous process has ended. */
  onMet({
    incarnationId,
    failsOverFast,
    leaderPriority,
    electionMs,
  }: FailoverHandshakeFields & { incarnationId: bigint }): void {
    if (this.#incarnationId !== 0n && this.#incarnationId !== incarnationId) this.#hooks.onGone(this.#id)
    this.#incarnationId = incarnationId
    this.failsOverFast = failsOverFast
    this.rank = { priority: leaderPriority, electionMs }
    this.#isRefusing = false
  }

  /** Records a failed dial. A timeout (`wasSilent`) is no evidence that the process has ended. */
  onDialFailed(wasSilent: boolean): void {
    this.#isRefusing = !wasSilent
    this.check()
  }

  check(): void {
    if (this.#isRefusing && !this.#hooks.hears(this.#id)) this.#hooks.onGone(this.#id)
  }
}
