// Updates the peer URLs of a member that has moved, with --initial-cluster-state=auto or join.
//
// The member compares its advertised URLs with the member list once it has caught up. It changes the list only after
// `decidePeerUrlUpdate` has found for `URL_UPDATE_DELAY_MS` that nobody reaches it at the listed URLs, and that it is
// reached at the advertised ones. It does so at most once in a process, and never after somebody else has changed its
// URLs: an operator who announces a move with `etcdctl member update` is not overruled.

import { type ServerConfig, urlTexts } from '../config/index.ts'
import type { Clock, EventHistory, Status, Timer } from '../../env/index.ts'
import type { Member } from '../../member/index.ts'
import type { LinkReport, LinkInspector, PeerUrlOccupant, RaftNetwork } from '../../net/index.ts'
import { findsClusterAutomatically } from '../bootstrap/plan.ts'

const TASK = 'update its peer URLs'
const ROUND_MS = 1000
/**
 * Time for which `decidePeerUrlUpdate` must keep asking for an update. It lets a proxy come up that starts with the
 * member, and every other member dial it several times.
 */
export const URL_UPDATE_DELAY_MS = 10_000

export interface PeerUrlObservations {
  readonly listed: readonly string[]
  readonly advertised: readonly string[]
  /** Peer URLs of the other members in the member list. */
  readonly taken: readonly string[]
  readonly atListed: readonly PeerUrlOccupant[]
  readonly atAdvertised: readonly PeerUrlOccupant[]
  readonly links: readonly Pick<LinkReport, 'isEtcd' | 'works' | 'dialedAt' | 'isDuplicate'>[]
}

export type PeerUrlDecision =
  | { readonly kind: 'keep' }
  | { readonly kind: 'refuse' | 'wait'; readonly why: string }
  | { readonly kind: 'update'; readonly urls: readonly string[] }

/**
 * Decides what to do when a member's URLs in the member list differ from those that it advertises. After `keep` or
 * `refuse`, the member stops checking.
 */
export function decidePeerUrlUpdate({
  listed,
  advertised,
  taken,
  atListed,
  atAdvertised,
  links,
}: PeerUrlObservations): PeerUrlDecision {
  const [old, own] = [listed.join(', '), advertised.join(', ')]
  if (atListed.includes('twin')) {
    const why = `another process answered as this member at ${old}: stop this copy, or stop that process and restart this one`
    return { kind: 'refuse', why }
  }
  if (links.some(({ isDuplicate }) => isDuplicate)) {
    return { kind: 'wait', why: 'other members have seen another process with the ID of this one' }
  }
  const dialed = links.flatMap(({ dialedAt }) => dialedAt ?? [])
  const isAside = isSame(listed, advertised.map(respelled))
  // A member that began alone on loopback still reaches itself there, but those that join from other machines cannot.
  const reachesItself = atListed.includes('self') && !(listed.every(isLoopback) && !advertised.some(isLoopback))
  // Count the peers' connections too: behind a proxy or NAT, they may reach a URL that the member itself cannot.
  const isListedReached = reachesItself || dialed.some((url) => url === '' || listed.includes(url))
  if (isListedReached && !isAside) return { kind: 'keep' }
  if (atListed.includes('etcd'))
    return { kind: 'wait', why: `an etcd member answers at ${old}, and may be this member` }
  // etcd members dial only URLs in the member list. So without a connected quorate peer, the member can test its
  // advertised URLs only by dialling them itself.
  const isOwnReached = links.some(({ isEtcd, works }) => works && !isEtcd)
    ? dialed.some((url) => advertised.includes(url))
    : atAdvertised.includes('self')
  if (!isOwnReached && !isAside) return { kind: 'wait', why: `it is reached neither at ${old} nor at ${own}` }
  if (!advertised.some((url) => taken.includes(url))) return { kind: 'update', urls: advertised }
  // A URL may be listed only once, so two members that have swapped addresses would wait for each other for ever. Break
  // the deadlock by first listing another spelling of the new address.
  if (atListed.includes('member')) return { kind: 'update', urls: advertised.map(respelled) }
  return { kind: 'wait', why: `the member list has ${own} for another member` }
}

const isLoopback = (url: string): boolean => /^https?:\/\/(?:localhost|127\.[\d.]+|\[::1\]):/.test(url)

/** Returns another text for the same TCP address: its port with a leading zero. */
const respelled = (url: string): string => url.replace(/(?<=^https?:.*:)\d+$/, '0$&')

const isSame = (a: readonly string[], b: readonly string[]): boolean => [...a].sort().join() === [...b].sort().join()

export interface PeerUrlUpdaterParts {
  readonly advertised: readonly string[]
  readonly clock: Pick<Clock, 'after' | 'monotonicMs'>
  readonly eventHistory: EventHistory
  readonly linkInspector: LinkInspector
  /** Returns this member's listed URLs, those of the others, and its position in the list; undefined while unlisted. */
  entry(): (Pick<PeerUrlObservations, 'listed' | 'taken'> & { readonly pos: number }) | undefined
  /** Resolves with true when the member has applied all that was committed before the call. */
  isCurrent(): Promise<boolean>
  update(urls: readonly string[]): Promise<Status | undefined>
}

export class PeerUrlUpdater {
  readonly #host: PeerUrlUpdaterParts
  #timer: Timer | undefined
  #isOver = false
  /** This member's URLs in the member list when it first caught up. They reveal a later change by somebody else. */
  #found: readonly string[] | undefined
  /** The URLs that this member proposed last. Even a proposal that timed out may still take effect. */
  #proposed: readonly string[] | undefined
  #steadySinceMs: number | undefined

  constructor(host: PeerUrlUpdaterParts) {
    this.#host = host
  }

  open(): this {
    void this.#round().then(() => {
      if (!this.#isOver) this.#timer = this.#host.clock.after(ROUND_MS, () => this.open())
    })
    return this
  }

  close(): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  async #round(): Promise<void> {
    const { advertised, clock, eventHistory, linkInspector } = this.#host
    const isCurrent = await this.#host.isCurrent()
    const entry = this.#host.entry()
    if (entry === undefined || this.#isOver) return
    const { listed } = entry
    if (isCurrent) this.#found ??= listed
    const isOwnChange = this.#proposed !== undefined && isSame(listed, this.#proposed)
    if (isSame(listed, advertised)) {
      const fields = { 'old-peer-urls': this.#found, 'peer-urls': listed }
      if (isOwnChange) eventHistory.did('updated its peer URLs', fields)
      return this.#found === undefined ? undefined : this.#end(undefined)
    }
    const isAside = isSame(listed, advertised.map(respelled))
    if (this.#found !== undefined && !isSame(listed, this.#found) && !isAside) return this.#end(undefined)

    // Check the URLs even before this member has caught up. If this process runs on a copied data directory, it catches
    // up only once the original member is down, and could no longer detect the original then.
    const occupants = (urls: readonly string[]) => Promise.all(urls.map((url) => linkInspector.occupantOf(url)))
    const [atListed, atAdvertised] = await Promise.all([occupants(listed), occupants(advertised)])
    if (this.#isOver || !isSame(this.#host.entry()?.listed ?? [], listed)) return
    const step = decidePeerUrlUpdate({ ...entry, advertised, atListed, atAdvertised, links: linkInspector.links() })
    if (step.kind === 'refuse') return this.#end(step.why)
    if (step.kind === 'keep' && isCurrent) return this.#end(undefined)
    eventHistory.waits(TASK, step.kind === 'wait' ? step.why : undefined)
    if (step.kind !== 'update' || !isCurrent) {
      if (!isAside) this.#steadySinceMs = undefined
      return
    }
    const nowMs = clock.monotonicMs()
    this.#steadySinceMs ??= nowMs
    // Stagger the members by their position in the list: Raft drops a membership change while another is under way.
    if (nowMs - this.#steadySinceMs < URL_UPDATE_DELAY_MS + entry.pos * ROUND_MS) return
    this.#proposed = step.urls
    const refusal = await this.#host.update(step.urls)
    if (!this.#isOver) eventHistory.waits(TASK, refusal?.message)
  }

  #end(why: string | undefined): void {
    this.#isOver = true
    this.#host.eventHistory.waits(TASK, why)
  }
}

/** Starts updating the member's peer URLs after a move. Needs the state `auto` or `join`, and explicit peer URLs. */
export function startPeerUrlUpdater(
  config: ServerConfig,
  {
    clock,
    eventHistory,
    member,
    network,
  }: Pick<PeerUrlUpdaterParts, 'clock' | 'eventHistory'> & { readonly member: Member; readonly network: RaftNetwork },
): PeerUrlUpdater | undefined {
  if (!findsClusterAutomatically(config) || !config.arePeerUrlsGiven || network.linkInspector === undefined)
    return undefined
  return new PeerUrlUpdater({
    clock,
    eventHistory,
    advertised: urlTexts(config.advertisePeerUrls).sort(),
    linkInspector: network.linkInspector,
    entry: () => {
      const members = member.state.membership.members()
      const pos = members.findIndex(({ id }) => id === member.id)
      const taken = members.flatMap(({ id, peerUrls }) => (id === member.id ? [] : peerUrls))
      return pos === -1 ? undefined : { listed: members[pos]!.peerUrls, taken, pos }
    },
    isCurrent: () =>
      new Promise((resolve) => {
        if (member.leader === 0n) resolve(false)
        else member.readBarrier({ onReady: () => resolve(true), onFailed: () => resolve(false) })
      }),
    update: async (urls) => {
      const outcome = await member.cluster.update(member.id, urls)
      return outcome.kind === 'ok' ? undefined : outcome.status
    },
  }).open()
}
