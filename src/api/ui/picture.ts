// A snapshot of the cluster's state, taken every two seconds.

import { type Figures, Readings } from './figures.js'
import { type GatewayClient, type Obstacle, GatewayRefused, fetchText } from './gateway.js'
import { type ShownHistory, readEventHistory } from './journal.js'
import {
  type Listed,
  type MemberView,
  type ShownStatus,
  askStatus,
  listMembers,
  membersOfMetrics,
  seenBySelf,
  selfOf,
  statusOfMetrics,
} from './members.js'
import { MetricsText } from './metrics-text.js'

interface Trouble {
  readonly obstacle: Obstacle
  readonly text: string
}

export interface Picture {
  readonly atMs: number
  /** Why this member does not respond now; its data is then as of `heardMs`. */
  readonly lost: Trouble | undefined
  readonly heardMs: number
  /** Why the JSON gateway returns no data. */
  readonly refused: Trouble | undefined
  /** Id of the member that served the page. */
  readonly self: string
  readonly members: readonly MemberView[]
  /** Event history of each member that was asked; the first is that of the member that served the page. */
  readonly eventHistories: readonly ShownHistory[]
  /** Metrics of this member; undefined before its first response. */
  readonly metrics: MetricsText | undefined
  /** Rates and latencies of this member; undefined before its second response. */
  readonly figures: Figures | undefined
}

export class Observer {
  readonly #gateway: GatewayClient
  readonly #readings = new Readings()
  #figures: Figures | undefined
  /** The last list from the gateway. */
  #listed: readonly Listed[] = []

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
  }

  async observe(): Promise<Picture> {
    const [lost, refused, statuses, eventHistories] = await Promise.all([
      troubleOf(this.#readMetrics()),
      troubleOf(this.#readList()),
      this.#askAll(this.#listed),
      this.#readEventHistories(this.#listed),
    ])
    const newest = this.#readings.newest
    const metrics = newest?.metrics
    const self = metrics === undefined ? '' : selfOf(metrics)
    const listed = this.#listed.length > 0 || metrics === undefined ? this.#listed : membersOfMetrics(metrics)
    // The status of newly listed members was not requested yet.
    const missing = listed.filter(({ id }) => !statuses.has(id))
    for (const [id, status] of refused === undefined ? await this.#askAll(missing) : []) statuses.set(id, status)
    const members = listed.map((member): MemberView => {
      const { id, name, isLearner } = member
      const isSelf = id === self
      const known = { id, name, isLearner, isSelf }
      if (lost !== undefined || metrics === undefined)
        return { ...known, status: statuses.get(id), isLinked: undefined, isEtcd: false, matched: undefined }
      const own = isSelf ? statusOfMetrics(metrics, self) : undefined
      return { ...known, status: statuses.get(id) ?? own, ...seenBySelf(metrics, id) }
    })
    return {
      atMs: Date.now(),
      heardMs: newest?.atMs ?? 0,
      lost,
      refused: lost === undefined ? refused : undefined,
      self,
      members,
      eventHistories,
      metrics,
      figures: this.#figures,
    }
  }

  async #readMetrics(): Promise<void> {
    const metrics = new MetricsText(await fetchText('metrics'))
    this.#figures = this.#readings.add({ atMs: Date.now(), metrics })
  }

  async #readList(): Promise<void> {
    this.#listed = await listMembers(this.#gateway)
  }

  /** Skips etcd members, which have no event history. */
  #readEventHistories(members: readonly Listed[]): Promise<readonly ShownHistory[]> {
    const metrics = this.#readings.newest?.metrics
    const self = metrics === undefined ? '' : selfOf(metrics)
    const others = members.filter(({ id }) => id !== self && !(metrics && seenBySelf(metrics, id).isEtcd))
    return Promise.all([readEventHistory(['']), ...others.map(({ clientUrls }) => readEventHistory(clientUrls))])
  }

  async #askAll(members: readonly Listed[]): Promise<Map<string, ShownStatus | undefined>> {
    const metrics = this.#readings.newest?.metrics
    const self = metrics === undefined ? '' : selfOf(metrics)
    const ask = async ({ id, clientUrls }: Listed) =>
      [id, await askStatus(this.#gateway, id === self ? [''] : clientUrls, id)] as const
    return new Map(await Promise.all(members.map(ask)))
  }
}

const troubleOf = async (work: Promise<void>): Promise<Trouble | undefined> => {
  try {
    await work
    return undefined
  } catch (error) {
    if (error instanceof GatewayRefused) return { obstacle: error.obstacle, text: error.message }
    throw error
  }
}
