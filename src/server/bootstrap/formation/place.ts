// The place of this member in a cluster, with --initial-cluster-state=auto or join: asks the others, carries out
// what beginning.ts decides, and tells the others about this member.

import { errorText, hexId, untilAborted } from '../../../base/index.js'
import type { ServerConfig } from '../../config/index.js'
import { type EventHistory, retry, sleep } from '../../../env/index.js'
import { type Respond, onlyGet, sendError, sendJson } from '../../../api/http/index.js'
import type { FirstStart, Member, Started } from '../../../member/index.js'
import type { ServerEnvironment } from '../../environment.js'
import { type ExistingCluster, type FetchPage, clusterWithId } from '../existing-cluster.js'
import { type MembersFromDns, membersFromDns } from '../found-members.js'
import { writeWhole } from '../../../storage/index.js'
import { ask } from './ask.js'
import type { FirstState } from './first-state.js'
import {
  type Answer,
  type Beginning,
  type Decision,
  type PlaceUrls,
  type Plan,
  type Seen,
  type Stage,
  clusterIdOf,
  decide,
  startOf,
} from './beginning.js'
import { BEGINNING_FILE, readBeginning } from './cluster-record.js'
import type { KnownCluster } from './known-cluster.js'
import { type Listing, PlaceLists, placeOf } from './listing.js'
import { encodeAnswer, encodeBeginning } from './texts.js'

const FIND = 'find a place in a cluster'
const CLUSTER_LIMIT_MS = 2_000
/** Pause between two rounds of questions. A random part keeps members from moving in step. */
const PAUSE_MS = 150
const PAUSE_RANDOM_MS = 200
const DNS_PAUSE_MS = 1_000
/** The same for a member that runs, until its cluster has a leader. */
const WATCH_MS = 2_000
/** A member that has not answered by then is named in the log. Requests time out earlier, lookups of names do not. */
const LATE_MS = 5_000

export interface PlaceParts {
  readonly fetch: FetchPage
  readonly eventHistory: EventHistory
  readonly known: KnownCluster
  /** Undefined: a new cluster begins empty. */
  readonly firstState: FirstState | undefined
  /** Called with each round of questions to others, whose answers may take any time. */
  readonly onWaiting: () => void
}

/** Reads SRV records, if there are to be some, until they have this member. */
export function placesFromDns(
  config: ServerConfig,
  hasLog: boolean,
  env: Pick<ServerEnvironment, 'clock' | 'logger' | 'resolver' | 'signal'>,
  eventHistory: EventHistory,
): Promise<MembersFromDns> {
  const shouldRetry = (error: unknown): boolean => {
    eventHistory.waits(FIND, errorText(error))
    return true
  }
  const policy = { pauseMs: DNS_PAUSE_MS, shouldRetry, signal: env.signal }
  return retry(env.clock, policy, () => membersFromDns(config, hasLog, env))
}

/** The cluster that this member began will never have a leader. Its log holds nothing, and can be removed. */
export class BeginningLost extends Error {
  override readonly name = 'BeginningLost'
}

type Environment = Pick<ServerEnvironment, 'clock' | 'fs' | 'logger' | 'lookup' | 'random' | 'resolver' | 'signal'>

export class Place {
  readonly #config: ServerConfig
  readonly #env: Environment
  readonly #parts: PlaceParts
  readonly #lists: PlaceLists
  #urls: PlaceUrls
  /** Undefined until the log is read. */
  #stage: Stage | undefined
  /** Contents of the record. It belongs to the log if their clusters are the same. */
  #recalled: Beginning | undefined
  #member: Member | undefined
  #start: FirstStart | undefined

  constructor(config: ServerConfig, env: Environment, parts: PlaceParts) {
    this.#config = config
    this.#env = env
    this.#parts = parts
    this.#lists = new PlaceLists(config, env)
    this.#urls = placeOf(config.advertisePeerUrls)
  }

  /** Start of the cluster that this member begins, or began and did not finish its log. */
  get start(): FirstStart | undefined {
    return this.#start
  }

  /** Page by which the others ask for this member. */
  readonly page: Respond = onlyGet((_request, response) => {
    const answer = this.#answer()
    if (answer === undefined) sendError(response, 503, 'the member is starting')
    else sendJson(response, encodeAnswer(answer))
  })

  /**
   * For a member without data: resolves when it can begin a cluster with the other founders, or when `join` has found it
   * a place in a running one. `join` returns false if that cluster is gone. Waits without limit.
   * @throws Error with etcd's message if the flags contradict each other
   */
  async find(join: (existing: ExistingCluster) => Promise<boolean>): Promise<void> {
    await this.#parts.known.recall()
    await this.forget()
    await this.#find(join).finally(() => this.#lists.close())
  }

  async #find(join: (existing: ExistingCluster) => Promise<boolean>): Promise<void> {
    const { eventHistory, firstState, onWaiting } = this.#parts
    for (;;) {
      this.#env.signal?.throwIfAborted()
      onWaiting()
      const decision = await this.#decide()
      if (decision.kind !== 'read') eventHistory.waits(FIND, decision.kind === 'wait' ? decision.why : undefined)
      switch (decision.kind) {
        case 'read':
          await firstState?.read(FIND)
          break
        case 'agree':
          this.#stage = { kind: 'agreed', beginning: decision.beginning }
          continue
        case 'leave':
          this.#stage = undefined
          continue
        case 'begin':
          return this.#begin(decision.beginning)
        case 'join':
          if (await this.#join(decision, join)) return
          break
        case 'remember':
        case 'wait':
      }
      await this.#pause()
    }
  }

  /** Reads what was begun by a member with a log. */
  async recall(): Promise<void> {
    const beginning = await readBeginning(this.#env.fs, this.#config.memberDir)
    if (beginning === undefined) return
    this.#start = startOf(beginning, this.#config.name)
    this.#urls = beginning.founders.find(({ name }) => name === this.#config.name)?.place ?? this.#urls
    this.#recalled = beginning
  }

  /**
   * Resolves when consensus may start with the log: at once, unless this member has begun a cluster that never had a
   * leader. Then a majority must have begun it.
   * @throws BeginningLost
   */
  async settle(started: Started): Promise<void> {
    const { clusterId, recovered } = started
    const { known } = this.#parts
    await known.belong(started)
    const beginning = this.#recalled
    // The log of a restored cluster begins with a snapshot that includes the founders.
    const firstIndex = beginning === undefined || beginning.plan.from === '' ? 0 : beginning.founders.length
    const isLed = (recovered.snapshot?.index ?? 0) > firstIndex || recovered.entries.some(({ term }) => term > 1)
    if (beginning === undefined || isLed || clusterIdOf(beginning) !== hexId(clusterId)) {
      this.#stage = { kind: 'led', clusterId: hexId(clusterId), hasLeader: false }
      return known.keep()
    }
    this.#stage = { kind: 'begun', beginning }
    this.#parts.onWaiting()
    for (;;) {
      this.#env.signal?.throwIfAborted()
      const decision = await this.#decide()
      this.#parts.eventHistory.waits(FIND, decision.kind === 'wait' ? decision.why : undefined)
      if (decision.kind === 'begin') return
      if (decision.kind === 'leave') throw new BeginningLost(decision.why)
      await this.#pause()
    }
  }

  /** Forgets a beginning before its log is removed. */
  async forget(): Promise<void> {
    const { fs } = this.#env
    const { memberDir } = this.#config
    this.#start = this.#recalled = this.#stage = undefined
    await fs.remove(`${memberDir}/${BEGINNING_FILE}`)
    await fs.syncDirectory(memberDir)
  }

  /**
   * Describes the running member from now on. Until its cluster has a leader, watches whether it still can have one;
   * if not, calls `onLost`, and the next start finds another place.
   */
  async follow(member: Member, onLost: (error: Error) => void): Promise<void> {
    const { clock, signal } = this.#env
    this.#member = member
    while (this.#answer()?.stage.kind === 'begun' && !member.isClosing) {
      await sleep(clock, WATCH_MS, signal).catch(() => undefined)
      if (signal?.aborted === true) return
      if (member.leader !== 0n || member.isClosing) continue
      // Only the write of `cluster.json` can fail.
      const decision = await this.#decide().catch((error: Error) => void onLost(error))
      if (decision === undefined) return
      if (decision.kind === 'leave') return onLost(new BeginningLost(decision.why))
    }
  }

  get #beginning(): Beginning | undefined {
    return this.#stage !== undefined && 'beginning' in this.#stage ? this.#stage.beginning : undefined
  }

  #answer(): Answer | undefined {
    const member = this.#member
    let stage = this.#stage
    if (stage === undefined) return undefined
    if (member !== undefined && (stage.kind === 'led' || member.applied.term > 1))
      stage = { kind: 'led', clusterId: hexId(member.clusterId), hasLeader: member.leader !== 0n }
    const { known } = this.#parts
    const { name, initialClusterState } = this.#config
    if (stage.kind === 'led') return { name, place: this.#urls, stage: { ...stage, token: known.tokenReport } }
    return { name, place: this.#urls, stage, remembers: known.seenId, onlyJoins: initialClusterState === 'join' }
  }

  /** Asks the others and decides. A cluster among their answers is remembered durably before the decision is made. */
  async #decide(): Promise<Decision> {
    const others = new Set<PlaceUrls>()
    let names: Listing['names']
    // A log belongs to its founders, whatever the flags say.
    if (this.#stage?.kind !== 'begun') {
      const listing = await this.#lists.read()
      if ('unknown' in listing) return { kind: 'wait', why: listing.unknown }
      if (this.#beginning === undefined) await this.#plan(listing)
      for (const place of listing.places) others.add(place)
      names = listing.names
    }
    for (const { place } of this.#beginning?.founders ?? []) others.add(place)
    others.delete(this.#urls)
    const seen = await this.#askAll(others, names)
    const decision = decide(this.#answer()!, seen)
    if (decision.kind !== 'remember') return decision
    await this.#parts.known.see(decision.clusterId, decision.proven)
    return decide(this.#answer()!, seen)
  }

  /** Waits for all answers, also where the lookup of a name is slow. Only the signal ends the wait earlier. */
  async #askAll(places: ReadonlySet<PlaceUrls>, names: Listing['names']): Promise<Map<PlaceUrls, Seen>> {
    const { fetch, eventHistory } = this.#parts
    const { clock, signal } = this.#env
    const late = new Set(places)
    const answers = [...places].map(async (place) => {
      const seen = await ask(place, fetch, names?.get(place))
      late.delete(place)
      return [place, seen] as const
    })
    // A running member only watches, and reports no wait.
    if (this.#member !== undefined) return new Map(await Promise.all(answers))
    const timer = clock.after(LATE_MS, () => {
      eventHistory.waits(FIND, `no answer yet from ${[...late].join(' and ')}; the lookup of a name may be slow`)
    })
    return new Map(await untilAborted(signal, Promise.all(answers)).finally(() => timer.cancel()))
  }

  /** A member promises only one plan under a nonce. */
  async #plan({ own, founders, expected }: Listing): Promise<void> {
    this.#urls = own
    const from = (await this.#parts.firstState?.look()) ?? ''
    const plan: Plan = { token: this.#parts.known.token, founders, expected, from }
    const before = this.#stage?.kind === 'empty' ? this.#stage : undefined
    const isSame = JSON.stringify(before?.plan) === JSON.stringify(plan)
    if (!isSame) this.#stage = { kind: 'empty', plan, nonce: this.#nonce() }
  }

  #nonce(): string {
    const { random } = this.#env
    return [random.uint64(), random.uint64()].map((part) => part.toString(16).padStart(16, '0')).join('')
  }

  async #begin(beginning: Beginning): Promise<void> {
    const { memberDir } = this.#config
    await writeWhole(this.#env.fs, memberDir, BEGINNING_FILE, encodeBeginning(beginning))
    this.#start = startOf(beginning, this.#config.name)
    this.#recalled = beginning
    this.#parts.eventHistory.did('beginning a cluster', {
      'cluster-id': clusterIdOf(beginning),
      founders: beginning.founders.map(({ name, place }) => `${name}=${place}`),
    })
  }

  async #join(
    { clusterId, places }: Decision & { kind: 'join' },
    join: (existing: ExistingCluster) => Promise<boolean>,
  ): Promise<boolean> {
    const { eventHistory, fetch, known } = this.#parts
    const urls = places.flatMap((place) => place.split(','))
    const existing = await clusterWithId(clusterId, urls, CLUSTER_LIMIT_MS, fetch)
    if (existing === undefined) {
      eventHistory.waits(FIND, `the members of cluster ${clusterId} do not tell who they are`)
      return false
    }
    await this.forget()
    eventHistory.did('joining a cluster', { 'cluster-id': clusterId })
    return join({ ...existing, token: known.token })
  }

  #pause(): Promise<void> {
    const { clock, random, signal } = this.#env
    return sleep(clock, PAUSE_MS + random.below(PAUSE_RANDOM_MS), signal)
  }
}
