// Lets the members of a new cluster find each other in a discovery service, like etcd's
// server/etcdserver/api/v3discovery/discovery.go: each one registers its peer URLs and waits until as many members have
// registered as the cluster is to have.

import { formatMs } from '../../base/index.ts'
import type { MemberId } from '../../base/index.ts'
import { parseCluster } from '../config/index.ts'
import { type Clock, type LogFields, type Logger, sleep } from '../../env/index.ts'
import { RegisteredMembers, memberKey, membersPrefix, parseSize, sizeKey } from './member-list.ts'
import type { DiscoveryService, DiscoveryEntry } from './service.ts'

export interface Registration {
  /** Identifies the new cluster. */
  readonly token: string
  readonly memberId: MemberId
  /** `name=url,name=url` of this member. */
  readonly record: string
}

export interface DiscoveryParts {
  readonly service: DiscoveryService
  readonly clock: Clock
  readonly logger: Logger
  readonly signal?: AbortSignal | undefined
}

/** The current contents of a discovery service for one cluster. The list may still be incomplete. */
export interface DiscoveryListing {
  /** Number of members that bootstrap the cluster. They are the first ones of the list. */
  readonly size: number
  /** `name=url,name=url` of each member, in the order of registration. */
  readonly records: readonly string[]
}

/**
 * Registers this member unless it already is, and lists all members. It registers even if the cluster is full, so that
 * later members can find the cluster through its entry.
 * @throws Error if the discovery service does not respond or has no valid size
 */
export async function registerAndList(request: Registration, service: DiscoveryService): Promise<DiscoveryListing> {
  const size = sizeIn(await service.read(sizeKey(request.token)))
  const [prefix, ownKey] = [membersPrefix(request.token), memberKey(request.token, request.memberId)]
  let { entries } = await service.list(prefix)
  if (!entries.some(({ key }) => key === ownKey)) {
    await service.write(ownKey, request.record)
    entries = (await service.list(prefix)).entries
  }
  const members = new RegisteredMembers()
  for (const entry of entries) members.add(entry)
  return { size, records: members.records }
}

/** @throws JoinRefused */
function sizeIn(text: string | undefined): number {
  if (text === undefined) throw new JoinRefused('discovery: size key not found')
  const size = parseSize(text)
  if (size === undefined) throw new JoinRefused('discovery: size key is bad')
  return size
}

/** The discovery service does not admit this member to the cluster. The message is etcd's. */
class JoinRefused extends Error {
  override readonly name = 'JoinRefused'
}

/** Retries wait 2, 4, 8 ... seconds, up to 2 to this power. */
const BACKOFF_POWER_MAX = 8

/**
 * Returns the members in the form of `--initial-cluster`. Waits for them and for the discovery service without limit.
 * @throws JoinRefused
 */
export async function joinCluster(request: Registration, parts: DiscoveryParts): Promise<string> {
  const cluster = await new Joining(request, parts).run()
  if (!parseCluster(cluster).ok) throw new JoinRefused('discovery: invalid peer URL')
  return cluster
}

class Joining {
  readonly #request: Registration
  readonly #parts: DiscoveryParts
  readonly #ownKey: string
  readonly #prefix: string
  #failures = 0

  constructor(request: Registration, parts: DiscoveryParts) {
    this.#request = request
    this.#parts = parts
    this.#ownKey = memberKey(request.token, request.memberId)
    this.#prefix = membersPrefix(request.token)
  }

  async run(): Promise<string> {
    await this.#retrying('cluster status check', () => this.#checkStatus())
    await this.#retrying('register member itself', () => this.#register())
    const { size, members, revision } = await this.#retrying('cluster status check', () => this.#checkStatus())
    if (members.length < size) await this.#await(size, members, revision)
    return members.text(size)
  }

  /** Reads the cluster's size and its registered members. Throws `JoinRefused` if it is full without this member. */
  async #checkStatus(): Promise<{ size: number; members: RegisteredMembers; revision: number }> {
    const size = await this.#size()
    const members = new RegisteredMembers()
    const revision = await this.#refresh(members)
    const own = members.positionOf(this.#ownKey)
    if ((own < 0 ? members.length : own) >= size) throw new JoinRefused('discovery: cluster is full')
    return { size, members, revision }
  }

  async #size(): Promise<number> {
    const key = sizeKey(this.#request.token)
    const text = await this.#logFailure(
      this.#parts.service.read(key),
      'failed to get cluster size from discovery service',
      { clusterSizeKey: key },
    )
    return sizeIn(text)
  }

  /** Adds new members to the list. Returns the revision at which it was read. */
  async #refresh(members: RegisteredMembers): Promise<number> {
    const { entries, revision } = await this.#logFailure(
      this.#parts.service.list(this.#prefix),
      'failed to get cluster members from discovery service',
      { membersKeyPrefix: this.#prefix },
    )
    const added = entries.filter(({ key }) => members.positionOf(key) < 0)
    this.#add(members, added)
    return revision
  }

  async #register(): Promise<void> {
    const { service, logger } = this.#parts
    const { record } = this.#request
    const memberKey = this.#ownKey
    await this.#logFailure(
      service.write(memberKey, record),
      'failed to register members itself to the discovery service',
      {
        memberKey,
      },
    )
    logger.info('register member itself successfully', { memberKey, memberInfo: record })
  }

  /** Waits until the list has `size` members. */
  async #await(size: number, members: RegisteredMembers, listedAt: number): Promise<void> {
    const { service, logger } = this.#parts
    const counts = (): LogFields => ({ clusterSize: size, 'found-peers': members.length })
    logger.info('waiting for peers from discovery service', counts())
    let revision = listedAt
    while (members.length < size) {
      try {
        for await (const entries of service.changes(this.#prefix, revision + 1)) {
          this.#add(members, entries)
          if (members.length >= size) break
        }
      } catch (error) {
        // The watch has lost its connection, or its revision was compacted. List the members again, and watch from
        // there.
        logger.warn('failed to wait for peers from discovery service', { error })
        await this.#pause('wait for peers')
        revision = await this.#retrying('cluster status check', () => this.#refresh(members))
      }
    }
    logger.info('found all needed peers from discovery service', counts())
  }

  #add(members: RegisteredMembers, entries: readonly DiscoveryEntry[]): void {
    const { logger } = this.#parts
    for (const entry of entries) {
      const fields = { memberKey: entry.key, memberInfo: entry.value }
      const problem = members.add(entry)
      if (problem === undefined) logger.info('found peer from discovery service', fields)
      else logger.warn(problem, fields)
    }
  }

  /** Logs a failure and passes it on. */
  async #logFailure<T>(response: Promise<T>, message: string, fields: LogFields): Promise<T> {
    try {
      return await response
    } catch (error) {
      this.#parts.logger.warn(message, { ...fields, error })
      throw error
    }
  }

  /** Retries `run` until the discovery service responds. `JoinRefused` is not retried. */
  async #retrying<T>(step: string, run: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const result = await run()
        this.#failures = 0
        return result
      } catch (error) {
        if (error instanceof JoinRefused) throw error
        await this.#pause(step)
      }
    }
  }

  async #pause(reason: string): Promise<void> {
    const { clock, logger, signal } = this.#parts
    this.#failures++
    const backoffMs = 1000 * 2 ** Math.min(this.#failures, BACKOFF_POWER_MAX)
    logger.warn('retry connecting to discovery service', { reason, backoff: formatMs(backoffMs) })
    await sleep(clock, backoffMs, signal)
  }
}
