// Queries to single members, which log a warning when the member does not answer.

import { type MemberId, hexId } from '../../base/index.ts'
import { Code, type Logger, type PeerNetwork, PeerUnavailable, type Status } from '../../env/index.ts'
import { errors, quoratepeer } from '../../proto/index.ts'
import { readQueryStatus } from './query-status.ts'

/** Hash of another member's keys, or its refusal. */
export type PeerHash =
  | { readonly kind: 'ok'; readonly hash: number; readonly compactRevision: number; readonly revision: number }
  | { readonly kind: 'refused'; readonly status: Status }

export type PeerVersions = Pick<quoratepeer.VersionResponse, 'server' | 'supported'>

const ETCD_LEADER: Status = {
  code: Code.failedPrecondition,
  message: 'the leader runs etcd, which promotes nobody by itself',
}

export interface PeerQueriesOptions {
  readonly self: MemberId
  readonly network: Pick<PeerNetwork<never>, 'query'>
  readonly logger: Logger
  readonly requestTimeoutMs: number
}

export class PeerQueries {
  readonly #options: PeerQueriesOptions

  constructor(options: PeerQueriesOptions) {
    this.#options = options
  }

  /** Returns the member's server version; undefined when it does not answer. Never rejects. */
  async serverVersionOf(id: MemberId): Promise<string | undefined> {
    return (await this.versionsOf(id))?.server
  }

  /** Returns the member's versions; undefined when it does not answer. Never rejects. */
  async versionsOf(id: MemberId): Promise<PeerVersions | undefined> {
    const { logger, network, requestTimeoutMs } = this.#options
    const { version } = quoratepeer.QueryService.methods
    try {
      return await network.query(id, version, new quoratepeer.VersionRequest(), requestTimeoutMs)
    } catch (error) {
      logger.warn('failed to get version', { 'remote-member-id': hexId(id), error })
      return undefined
    }
  }

  /** Returns the member's hash at `revision`; undefined when it does not answer. Never rejects. */
  async hashOf(id: MemberId, revision: number): Promise<PeerHash | undefined> {
    const { logger, network, requestTimeoutMs, self } = this.#options
    const { hashKv } = quoratepeer.QueryService.methods
    const request = new quoratepeer.HashKVRequest()
    request.revision = revision
    try {
      const response = await network.query(id, hashKv, request, requestTimeoutMs)
      const status = readQueryStatus(response.status, errors.memberNotFound)
      if (status === 'again') return undefined
      if (status !== 'ok') return { kind: 'refused', status }
      const { hash, compactRevision, revision: newest } = response
      return { kind: 'ok', hash, compactRevision, revision: newest }
    } catch (error) {
      logger.warn('failed hash kv request', {
        'local-member-id': hexId(self),
        'requested-revision': revision,
        'remote-peer-id': hexId(id),
        error,
      })
      return undefined
    }
  }

  /**
   * Asks the leader to promote this learner. Returns the reason for a refusal or delay; `errors.memberNotFound` if this
   * member was removed.
   */
  async becomeVoter(leader: MemberId): Promise<Status | undefined> {
    const { network, requestTimeoutMs, self } = this.#options
    const { joinMember } = quoratepeer.QueryService.methods
    const request = new quoratepeer.JoinMemberRequest()
    request.id = self
    request.isRunning = true
    try {
      const { status } = await network.query(leader, joinMember, request, requestTimeoutMs)
      const outcome = readQueryStatus(status, errors.memberNotFound)
      if (outcome === 'ok') return undefined
      return outcome === 'again' ? errors.noLeader : outcome
    } catch (error) {
      if (!(error instanceof PeerUnavailable)) throw error
      return error.code === Code.unimplemented ? ETCD_LEADER : errors.noLeader
    }
  }

  /** Asks a member whose data alone differs to rebuild itself; true if it will. Never rejects. */
  async rebuild(id: MemberId): Promise<boolean> {
    const { logger, network, requestTimeoutMs } = this.#options
    const { rebuild } = quoratepeer.QueryService.methods
    const fields = { 'remote-peer-id': hexId(id) }
    try {
      const { status } = await network.query(id, rebuild, new quoratepeer.RebuildRequest(), requestTimeoutMs)
      const outcome = readQueryStatus(status, errors.memberNotFound)
      if (outcome === 'ok') {
        logger.warn('a member whose data has diverged is rebuilding itself', { ...fields, event: 'data-at-risk' })
        return true
      }
      logger.warn('a member whose data has diverged refused to rebuild itself', { ...fields, event: 'data-at-risk' })
    } catch (error) {
      logger.warn('failed to have a member rebuild itself', { ...fields, error })
    }
    return false
  }
}
