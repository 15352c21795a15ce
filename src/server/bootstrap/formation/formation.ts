// Cluster formation with --initial-cluster-state=auto or join: probes the other members, carries out what decide.ts
// decides, and responds to their probes.

import { errorText, hexId, untilAborted } from '../../../base/index.js'
import type { ServerConfig } from '../../config/index.js'
import { type EventHistory, retry, sleep, pause } from '../../../env/index.js'
import { type Respond, onlyGet, sendError, sendJson } from '../../../api/http/index.js'
import type { FirstStart, Member, Started } from '../../../member/index.js'
import type { ServerEnvironment } from '../../environment.js'
import { type ExistingCluster, type FetchPage, clusterWithId } from '../existing-cluster.js'
import { type MembersFromDns, membersFromDns } from '../found-members.js'
import { BOOTSTRAP_FILE, writeWhole } from '../../../storage/index.js'
import { probe } from './probe.js'
import type { FirstState } from './first-state.js'
import {
  type ProbeResponse,
  type Bootstrap,
  type Decision,
  type SlotUrls,
  type BootstrapPlan,
  type ProbeResult,
  type FormationStage,
  clusterIdOf,
  decide,
  startOf,
} from './decide.js'
import { readBootstrap } from './cluster-record.js'
import type { KnownCluster } from './known-cluster.js'
import { type SlotListing, SlotLister, slotOf } from './listing.js'
import { encodeProbeResponse, encodeBootstrap } from './codec.js'

const TASK = 'bootstrap or join a cluster'
const CLUSTER_LIMIT_MS = 2_000
/** Pause between two rounds of probes. A random part keeps members from moving in step. */
const PAUSE_MS = 150
const PAUSE_RANDOM_MS = 200
const DNS_PAUSE_MS = 1_000
/** Pause between two rounds of a running member, until its cluster has a leader. */
const WATCH_MS = 2_000
/** A member that has not responded by then is named in the log. Requests time out earlier, lookups of names do not. */
const LATE_MS = 5_000

export interface FormationParts {
  readonly fetch: FetchPage
  readonly eventHistory: EventHistory
  readonly known: KnownCluster
  /** Archive that a new cluster is restored from; undefined for an empty cluster. */
  readonly firstState: FirstState | undefined
  /** Called with each round of probes, whose responses may take any time. */
  readonly onWaiting: () => void
}

/** Reads the SRV records, if the flags ask for them, until they list this member. */
export function awaitSrvRecords(
  config: ServerConfig,
  hasLog: boolean,
  env: Pick<ServerEnvironment, 'clock' | 'logger' | 'resolver' | 'signal'>,
  eventHistory: EventHistory,
): Promise<MembersFromDns> {
  const shouldRetry = (error: unknown): boolean => {
    eventHistory.waits(TASK, errorText(error))
    return true
  }
  const policy = { pauseMs: DNS_PAUSE_MS, shouldRetry, signal: env.signal }
  return retry(env.clock, policy, () => membersFromDns(config, hasLog, env))
}

/** The cluster that this member bootstrapped will never have a leader. Its log holds nothing, and can be removed. */
export class BootstrapLost extends Error {
  override readonly name = 'BeginningLost'
}

type FormationEnvironment = Pick<
  ServerEnvironment,
  'clock' | 'fs' | 'logger' | 'lookup' | 'random' | 'resolver' | 'signal'
>

export class Formation {
  readonly #config: ServerConfig
  readonly #env: FormationEnvironment
  readonly #parts: FormationParts
  readonly #lister: SlotLister
  #urls: SlotUrls
  /** Stage that probes see; undefined until the log is read. */
  #stage: FormationStage | undefined
  /** Contents of `place.json`. It belongs to the log if their clusters are the same. */
  #recalled: Bootstrap | undefined
  #member: Member | undefined

  constructor(config: ServerConfig, env: FormationEnvironment, parts: FormationParts) {
    this.#config = config
    this.#env = env
    this.#parts = parts
    this.#lister = new SlotLister(config, env)
    this.#urls = slotOf(config.advertisePeerUrls)
  }

  /** First start in the cluster that this member bootstraps, also after a crash that left its log unfinished. */
  get start(): FirstStart | undefined {
    return this.#recalled && startOf(this.#recalled, this.#config.name)
  }

  /** Endpoint that the other members probe. */
  readonly page: Respond = onlyGet((_request, response) => {
    const own = this.#describe()
    if (own === undefined) sendError(response, 503, 'the member is starting')
    else sendJson(response, encodeProbeResponse(own))
  })

  /**
   * Resolves when this member, which has no data, can bootstrap a cluster with the other initial members, or when
   * `join` has added it to a running one. `join` returns false if that cluster is gone. Waits without limit.
   * @throws Error with etcd's message if the flags contradict each other
   */
  async find(join: (existing: ExistingCluster) => Promise<boolean>): Promise<void> {
    await this.#parts.known.recall()
    await this.forget()
    await this.#find(join).finally(() => this.#lister.close())
  }

  async #find(join: (existing: ExistingCluster) => Promise<boolean>): Promise<void> {
    const { eventHistory, firstState, onWaiting } = this.#parts
    for (;;) {
      this.#env.signal?.throwIfAborted()
      onWaiting()
      const decision = await this.#decide()
      if (decision.kind !== 'read') eventHistory.waits(TASK, decision.kind === 'wait' ? decision.why : undefined)
      switch (decision.kind) {
        case 'read':
          await firstState?.read(TASK)
          break
        case 'agree':
          this.#stage = { kind: 'agreed', bootstrap: decision.bootstrap }
          continue
        case 'leave':
          this.#stage = undefined
          continue
        case 'begin':
          return this.#begin(decision.bootstrap)
        case 'join':
          if (await this.#join(decision, join)) return
          break
        case 'remember':
        case 'wait':
      }
      await this.#pause()
    }
  }

  /** Reads the bootstrap that a member with a log took part in. */
  async recall(): Promise<void> {
    const bootstrap = await readBootstrap(this.#env.fs, this.#config.memberDir)
    if (bootstrap === undefined) return
    this.#urls = bootstrap.initialMembers.find(({ name }) => name === this.#config.name)?.slot ?? this.#urls
    this.#recalled = bootstrap
  }

  /**
   * Resolves when consensus may start with the log: at once, unless this member has bootstrapped a cluster that never
   * had a leader. Then a majority must have created their logs.
   * @throws BootstrapLost
   */
  async settle(started: Started): Promise<void> {
    const { clusterId, recovered } = started
    const { known } = this.#parts
    await known.adopt(started)
    const bootstrap = this.#recalled
    // The log of a restored cluster begins with a snapshot that includes the initial members.
    const firstIndex = bootstrap === undefined || bootstrap.plan.from === '' ? 0 : bootstrap.initialMembers.length
    const isLed = (recovered.snapshot?.index ?? 0) > firstIndex || recovered.entries.some(({ term }) => term > 1)
    if (bootstrap === undefined || isLed || clusterIdOf(bootstrap) !== hexId(clusterId)) {
      this.#stage = { kind: 'led', clusterId: hexId(clusterId), hasLeader: false }
      return known.keep()
    }
    this.#stage = { kind: 'begun', bootstrap }
    this.#parts.onWaiting()
    for (;;) {
      this.#env.signal?.throwIfAborted()
      const decision = await this.#decide()
      this.#parts.eventHistory.waits(TASK, decision.kind === 'wait' ? decision.why : undefined)
      if (decision.kind === 'begin') return
      if (decision.kind === 'leave') throw new BootstrapLost(decision.why)
      await this.#pause()
    }
  }

  /** Forgets a bootstrap before its log is removed. */
  async forget(): Promise<void> {
    const { fs } = this.#env
    const { memberDir } = this.#config
    this.#recalled = this.#stage = undefined
    await fs.remove(`${memberDir}/${BOOTSTRAP_FILE}`)
    await fs.syncDirectory(memberDir)
  }

  /**
   * Describes the running member from now on. Until its cluster has a leader, watches whether it still can have one;
   * if not, calls `onLost`, and the next start bootstraps or joins anew.
   */
  async monitor(member: Member, onLost: (error: Error) => void): Promise<void> {
    const { clock, signal } = this.#env
    this.#member = member
    while (this.#describe()?.stage.kind === 'begun' && !member.isClosing) {
      await pause(clock, WATCH_MS, signal)
      if (signal?.aborted === true) return
      if (member.leader !== 0n || member.isClosing) continue
      // Only the write of `cluster.json` can fail.
      const decision = await this.#decide().catch((error: Error) => void onLost(error))
      if (decision === undefined) return
      if (decision.kind === 'leave') return onLost(new BootstrapLost(decision.why))
    }
  }

  #bootstrap(): Bootstrap | undefined {
    return this.#stage !== undefined && 'bootstrap' in this.#stage ? this.#stage.bootstrap : undefined
  }

  #describe(): ProbeResponse | undefined {
    const member = this.#member
    let stage = this.#stage
    if (stage === undefined) return undefined
    if (member !== undefined && (stage.kind === 'led' || member.applied.term > 1))
      stage = { kind: 'led', clusterId: hexId(member.clusterId), hasLeader: member.leader !== 0n }
    const { known } = this.#parts
    const { name, initialClusterState } = this.#config
    if (stage.kind === 'led') return { name, slot: this.#urls, stage: { ...stage, token: known.tokenReport } }
    return { name, slot: this.#urls, stage, remembers: known.seenId, onlyJoins: initialClusterState === 'join' }
  }

  /**
   * Probes the other slots and decides. A cluster in their responses is remembered durably before the decision is made.
   */
  async #decide(): Promise<Decision> {
    const others = new Set<SlotUrls>()
    let names: SlotListing['names']
    // Once the log exists, only the initial members of its bootstrap are probed, whatever the flags list now.
    if (this.#stage?.kind !== 'begun') {
      const listing = await this.#lister.read()
      if ('unknown' in listing) return { kind: 'wait', why: listing.unknown }
      if (this.#bootstrap() === undefined) await this.#plan(listing)
      for (const slot of listing.slots) others.add(slot)
      names = listing.names
    }
    for (const { slot } of this.#bootstrap()?.initialMembers ?? []) others.add(slot)
    others.delete(this.#urls)
    const seen = await this.#probeAll(others, names)
    const decision = decide(this.#describe()!, seen)
    if (decision.kind !== 'remember') return decision
    await this.#parts.known.remember(decision.clusterId, decision.proven)
    return decide(this.#describe()!, seen)
  }

  /** Waits for all probes, also where the lookup of a name is slow. Only the signal ends the wait earlier. */
  async #probeAll(slots: ReadonlySet<SlotUrls>, names: SlotListing['names']): Promise<Map<SlotUrls, ProbeResult>> {
    const { fetch, eventHistory } = this.#parts
    const { clock, signal } = this.#env
    const late = new Set(slots)
    const responses = [...slots].map(async (slot) => {
      const seen = await probe(slot, fetch, names?.get(slot))
      late.delete(slot)
      return [slot, seen] as const
    })
    // A running member only watches, and reports no wait.
    if (this.#member !== undefined) return new Map(await Promise.all(responses))
    const timer = clock.after(LATE_MS, () => {
      eventHistory.waits(TASK, `no response yet from ${[...late].join(' and ')}; the lookup of a name may be slow`)
    })
    return new Map(await untilAborted(signal, Promise.all(responses)).finally(() => timer.cancel()))
  }

  /** Updates the plan that probes see. A changed plan gets a new nonce, so that a nonce always stands for one plan. */
  async #plan({ own, initialMembers, expected }: SlotListing): Promise<void> {
    this.#urls = own
    const from = (await this.#parts.firstState?.describe()) ?? ''
    const plan: BootstrapPlan = { token: this.#parts.known.token, initialMembers, expected, from }
    const before = this.#stage?.kind === 'empty' ? this.#stage : undefined
    const isSame = JSON.stringify(before?.plan) === JSON.stringify(plan)
    if (!isSame) this.#stage = { kind: 'empty', plan, nonce: this.#nonce() }
  }

  #nonce(): string {
    const { random } = this.#env
    return [random.uint64(), random.uint64()].map((part) => part.toString(16).padStart(16, '0')).join('')
  }

  async #begin(bootstrap: Bootstrap): Promise<void> {
    const { memberDir } = this.#config
    await writeWhole(this.#env.fs, memberDir, BOOTSTRAP_FILE, encodeBootstrap(bootstrap))
    this.#recalled = bootstrap
    this.#parts.eventHistory.did('bootstrapping a new cluster', {
      'cluster-id': clusterIdOf(bootstrap),
      founders: bootstrap.initialMembers.map(({ name, slot }) => `${name}=${slot}`),
    })
  }

  async #join(
    { clusterId, slots }: Decision & { kind: 'join' },
    join: (existing: ExistingCluster) => Promise<boolean>,
  ): Promise<boolean> {
    const { eventHistory, fetch, known } = this.#parts
    const urls = slots.flatMap((slot) => slot.split(','))
    const existing = await clusterWithId(clusterId, urls, CLUSTER_LIMIT_MS, fetch)
    if (existing === undefined) {
      eventHistory.waits(TASK, `the members of cluster ${clusterId} do not return their member list`)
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
