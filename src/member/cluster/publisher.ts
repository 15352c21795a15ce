// Publishes the member's name and client URLs through the log on every start (etcd server/etcdserver/server.go).

import { type ClusterId, type MemberId, formatMs, hexId, untilAborted } from '../../base/index.ts'
import type { Membership } from '../../core/apply/index.ts'
import { type Clock, type Logger, type Status, pause } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import type { Proposer } from '../inflight/proposer.ts'
import { publishRequest } from '../requests.ts'
import type { BlankLogTracker } from './blank-log-tracker.ts'
import type { History } from './history.ts'

export interface AttributePublisherOptions {
  readonly self: MemberId
  readonly clusterId: ClusterId
  readonly name: string
  readonly clientUrls: readonly string[]
  /** Used as the pause between attempts, so that an immediate refusal does not cause a busy loop. */
  readonly heartbeatMs: number
  readonly requestTimeoutMs: number
  readonly clock: Clock
  readonly logger: Logger
  readonly proposer: Pick<Proposer, 'submitAsync'>
  readonly membership: Pick<Membership, 'get'>
  readonly blankLogTracker: Pick<BlankLogTracker, 'isBlank' | 'made'>
  readonly history: Pick<History, 'offer'>
}

export class AttributePublisher {
  readonly #options: AttributePublisherOptions
  readonly #closing = new AbortController()
  /** Ends the current attempt as successful. */
  #succeed: (() => void) | undefined

  constructor(options: AttributePublisherOptions) {
    this.#options = options
  }

  /** Retries until it succeeds or `close` is called. */
  async publish(): Promise<void> {
    const { self, clusterId, name, clientUrls, clock, logger, proposer, heartbeatMs, requestTimeoutMs } = this.#options
    const { blankLogTracker, history } = this.#options
    const { signal } = this.#closing
    const fields = {
      'local-member-id': hexId(self),
      'local-member-attributes': `{Name:${name} ClientURLs:[${clientUrls.join(' ')}]}`,
      'publish-timeout': formatMs(requestTimeoutMs),
    }
    const warn = ({ message }: Status): void =>
      logger.warn('failed to publish local member to cluster through raft', { ...fields, error: message })
    if (blankLogTracker.isBlank) {
      // Wait until the log is not blank. Otherwise the others could commit the attributes first, and a restart of this
      // member would look like a lost disk (blank-log-tracker.ts).
      const timer = clock.every(requestTimeoutMs, () => warn(errors.deadlineExceeded))
      await untilAborted(signal, blankLogTracker.made).catch(() => undefined)
      timer.cancel()
    }
    while (!signal.aborted) {
      const succeeded = new Promise<{ readonly status: undefined }>(
        (resolve) => (this.#succeed = () => resolve({ status: undefined })),
      )
      const proposed = proposer.submitAsync(publishRequest(self, name, clientUrls, history.offer()))
      const { status: refusal } = await Promise.race([proposed, succeeded])
      if (signal.aborted) return
      if (refusal === undefined) {
        logger.info('published local member to cluster through raft', { ...fields, 'cluster-id': hexId(clusterId) })
        return
      }
      warn(refusal)
      // The sleep rejects only when `close` is called, which also ends the loop.
      await pause(clock, heartbeatMs, signal)
    }
  }

  /**
   * Makes one attempt to name the history of a cluster that must not serve yet. Without a name, this member would follow
   * and elect the members of an older history with the same IDs. The entry has no client URLs, since those mean that a
   * member has served.
   */
  async nameHistory(): Promise<void> {
    const { self, name, history, proposer } = this.#options
    const offer = history.offer()
    if (offer !== '') await proposer.submitAsync(publishRequest(self, name, [], offer))
  }

  /**
   * Called after a snapshot was installed. It may cover the proposed entry, whose result then never arrives. So the
   * attempt counts as successful if the new membership has this member's attributes.
   */
  onInstalled(): void {
    const { name, clientUrls, membership, self } = this.#options
    const known = membership.get(self)
    if (known?.name === name && known.clientUrls.join() === clientUrls.join()) this.#succeed?.()
  }

  close(): void {
    this.#closing.abort()
  }
}
