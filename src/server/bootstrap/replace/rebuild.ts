// Rebuilds a member from the others if its data is damaged or differs from theirs (docs/design/0018). record.ts
// describes the stages.

import { NO_MEMBER, hexId } from '../../../base/index.js'
import type { ServerConfig } from '../../../config/index.js'
import { StoreDamaged } from '../../../env/index.js'
import { type FirstStart, type Member, SnapshotLost } from '../../../member/index.js'
import { CorruptStore } from '../../../mvcc/index.js'
import { errors } from '../../../proto/index.js'
import { WalCorrupt } from '../../../storage/index.js'
import type { ServerEnvironment } from '../../environment.js'
import type { ExistingCluster } from '../existing-cluster.js'
import { type JoinParts, joinCluster } from './join.js'
import { setOldDataAside } from './old-data.js'
import { type RebuildRecord, type RebuildStage, readRecord, writeRecord } from './record.js'
import {
  NotReplaced,
  type ReplaceParts,
  isOldLog,
  isRemoved,
  isReplaced,
  ownMembership,
  planReplacement,
  recordOf,
  replaceMember,
} from './replace.js'

/** A disk that damages a member's data twice within a day will do it again, and needs an operator. */
const AGAIN_MS = 24 * 60 * 60_000
const PROMOTE_PAUSE_MS = 250
const VOTE_PAUSE_MS = 1_000

const VOTE = 'become a voter'

type Environment = Pick<ServerEnvironment, 'clock' | 'folders' | 'fs' | 'logger' | 'metrics' | 'random' | 'signal'>

export class Rebuild {
  readonly #config: ServerConfig
  readonly #env: Environment
  readonly #parts: ReplaceParts & Pick<JoinParts, 'journal'>
  #record: RebuildRecord | undefined
  #hasGivenUp = false

  constructor(
    config: ServerConfig,
    env: Environment,
    { fetch, ask, journal }: Pick<JoinParts, 'fetch' | 'ask' | 'journal'>,
  ) {
    this.#config = config
    this.#env = env
    this.#parts = { fs: env.fs, clock: env.clock, fetch, ask, journal }
  }

  /** Continues an interrupted rebuild. Call it before any data is opened. */
  async resume(): Promise<void> {
    const record = await readRecord(this.#env.fs, this.#config.memberDir)
    this.#record = record
    // Ignore the flag, since the old member has already been removed.
    if (record?.stage === 'replaced') return this.#setAside(record)
    // An empty member looks for its cluster again, then calls `join`.
    if (record?.stage !== 'replacing' || record.reason === 'empty' || !this.#config.selfHealing) return
    // An operator may have replaced the damaged data.
    if (record.reason === 'damaged' && !(await isReplaced(record, this.#parts.fetch))) return
    if ((await this.#replace(record)) || record.reason !== 'lost') return
    if (await isOldLog(record, this.#config, this.#env.fs)) {
      throw new Error('this member misses entries that it had acknowledged, and cannot be rebuilt from the others now')
    }
  }

  /** Start of a member that is being rebuilt; undefined for others. */
  get firstStart(): FirstStart | undefined {
    if (this.#record?.stage !== 'joining') return undefined
    const { newId, clusterId, others } = this.#record
    return { kind: 'join', memberId: newId, clusterId, remotes: others }
  }

  /**
   * Sets the data of this member aside if it was removed from its cluster, so that it can `join` anew. Call it after
   * `resume`, and before it is decided whether there is a log.
   */
  async leaveIfRemoved(): Promise<void> {
    const record = this.#record
    const own = await ownMembership(record, this.#config, this.#env.fs)
    if (own === undefined || !(await isRemoved(own, this.#config, this.#parts))) return
    const { id, clusterId } = own
    const left: RebuildRecord = {
      ...{
        stage: 'replaced',
        reason: 'empty',
        beganMs: this.#env.clock.wallMs(),
        clusterId,
        oldId: id,
        newId: NO_MEMBER,
      },
      ...{ peerUrls: [], isVoter: true, others: [] },
    }
    await this.#write(left)
    await this.#setAside(left)
  }

  /**
   * Has this member, which has no data, added to a running cluster, or takes its old place there. Resolves when
   * `firstStart` gives its start. Without a start, the cluster does not answer any more: look for one again.
   */
  async join(existing: ExistingCluster): Promise<void> {
    if (this.firstStart !== undefined) return
    const write = (record: RebuildRecord): Promise<void> => this.#write(record)
    await joinCluster(existing, this.#record, this.#config, { ...this.#env, ...this.#parts, write })
  }

  /** Handles data that could not be opened. Returns true if it was set aside and the member joins its cluster again. */
  async after(error: unknown): Promise<boolean> {
    if (!isDamage(error) || !this.#config.selfHealing || this.#hasGivenUp) return false
    const { logger } = this.#env
    logger.warn('the data of this member is damaged', { error })
    if (this.#isAgain()) return false
    try {
      const record = this.#asVoter(await planReplacement('damaged', this.#config, this.#parts))
      await this.#write(record)
      return await this.#replace(record)
    } catch (error) {
      if (!(error instanceof NotReplaced)) throw error
      this.#giveUp(error)
      return false
    }
  }

  /**
   * Handles the loss of acknowledged log entries on a running member. The next start rebuilds it, however recent the
   * last rebuild was, because it must not vote with such a log. With only one other voter it may, and is not rebuilt:
   * that voter has all entries, and leads.
   */
  async afterLoss(): Promise<void> {
    if (!this.#config.selfHealing) return
    try {
      // The other members know the membership better than an old log.
      await this.#write(this.#asVoter(await planReplacement('lost', this.#config, this.#parts)))
    } catch (error) {
      if (!(error instanceof NotReplaced)) throw error
      this.#giveUp(error)
    }
  }

  /**
   * Handles data of a running member that differs from that of all others. Returns true if the next start rebuilds it.
   */
  async afterDifference({ id, clusterId, parts }: Member): Promise<boolean> {
    if (!this.#config.selfHealing || this.#isAgain()) return false
    const members = parts.membership.members()
    if (!members.some((member) => member.id === id)) return false
    await this.#write(this.#asVoter(recordOf('different', id, clusterId, members, this.#env.clock.wallMs())))
    return true
  }

  /** Promotes the rebuilt member when it has caught up, if the old one was a voter. */
  async finish(member: Member): Promise<void> {
    const record = this.#record
    if (record?.stage !== 'joining') return
    const { clock, logger } = this.#env
    const { journal } = this.#parts
    const isJoin = record.reason === 'empty'
    while (!member.isClosing) {
      const known = member.parts.membership.get(member.id)
      if (known !== undefined && (!known.isLearner || !record.isVoter)) {
        await this.#enter('done', record)
        const fields = { 'local-member-id': hexId(member.id) }
        if (!isJoin) logger.info('rebuilt this member from the others', fields)
        journal.waits(VOTE, undefined)
        if (isJoin) journal.did(known.isLearner ? 'became a read replica' : 'became a voter', fields)
        return
      }
      if (known !== undefined && isJoin) {
        const why = await member.cluster.becomeVoter()
        if (why !== errors.tooManyRequests) journal.waits(VOTE, why?.message)
      } else if (known !== undefined) await member.cluster.promote(member.id)
      // The promotion is refused while the member lags behind. Its own log will soon tell whether it has succeeded.
      await new Promise<void>((resolve) => clock.after(isJoin ? VOTE_PAUSE_MS : PROMOTE_PAUSE_MS, resolve))
    }
  }

  /** A learner that an unfinished rebuild should have promoted still becomes a voter. */
  #asVoter(next: RebuildRecord): RebuildRecord {
    const isUnfinished = this.#record?.stage === 'joining' && this.#record.isVoter
    return { ...next, isVoter: next.isVoter || isUnfinished }
  }

  #isAgain(): boolean {
    const record = this.#record
    if (record === undefined || record.stage === 'replacing' || record.reason === 'empty') return false
    if (this.#env.clock.wallMs() - record.beganMs >= AGAIN_MS) return false
    this.#env.logger.error('this member was rebuilt not long ago, and is not rebuilt again; its disk may be failing', {
      'rebuilt-at': new Date(record.beganMs).toISOString(),
    })
    return true
  }

  async #replace(record: RebuildRecord): Promise<boolean> {
    const { logger } = this.#env
    logger.warn('rebuilding this member from the others', {
      'removed-member-id': hexId(record.oldId),
      'added-member-id': hexId(record.newId),
    })
    try {
      await replaceMember(record, this.#parts, this.#config.requestTimeoutMs)
    } catch (error) {
      if (!(error instanceof NotReplaced)) throw error
      this.#giveUp(error)
      return false
    }
    await this.#setAside(await this.#enter('replaced', record))
    return true
  }

  async #setAside(record: RebuildRecord): Promise<void> {
    await setOldDataAside(this.#config, this.#env)
    if (record.reason === 'empty') {
      await this.#enter('done', record)
      this.#parts.journal.did('set the data of a removed member aside', { 'removed-member-id': hexId(record.oldId) })
      return
    }
    await this.#enter('joining', record)
    this.#env.metrics.counter('quorate_member_rebuilds_total', HELP).inc()
  }

  #giveUp(error: NotReplaced): void {
    this.#hasGivenUp = true
    this.#env.logger.error('this member cannot be rebuilt from the others now', { error })
  }

  async #enter(stage: RebuildStage, record: RebuildRecord): Promise<RebuildRecord> {
    const next = { ...record, stage }
    await this.#write(next)
    return next
  }

  async #write(record: RebuildRecord): Promise<void> {
    await writeRecord(this.#env.fs, this.#config.memberDir, record)
    this.#record = record
  }
}

const HELP = 'Times that this member was rebuilt from the others since the process started.'

/** Errors that no restart fixes. Others, such as a wrong `--wal-dir`, are left to the operator. */
const isDamage = (error: unknown): boolean =>
  [StoreDamaged, SnapshotLost, WalCorrupt, CorruptStore].some((kind) => error instanceof kind)
