// Lists the places where members may be: those of --initial-cluster, of SRV records, or of a registry.

import { errorText } from '../../../base/index.js'
import {
  type ServerConfig,
  duplicateUrl,
  newClusterProblem,
  parseCluster,
  quote,
  urlTexts,
} from '../../config/index.js'
import { silentLogger } from '../../../env/index.js'
import type { RegistryView } from '../../discovery/index.js'
import type { ServerEnvironment } from '../../environment.js'
import { membersFromDns, openRegistry } from '../found-members.js'
import { patientLookup } from '../new-member.js'
import type { PlaceUrls } from './beginning.js'

/** Time for which the contents of a registry, or its failure, are used. */
const REGISTRY_PAUSE_MS = 1_000

export interface Listing {
  /** Place of this member. */
  readonly own: PlaceUrls
  readonly places: readonly PlaceUrls[]
  /** Member names by place. Only --initial-cluster has names that can be relied on. */
  readonly names?: ReadonlyMap<PlaceUrls, string>
  /** The places that begin a cluster, as far as they are known; sorted. */
  readonly founders: readonly PlaceUrls[]
  /** Number of founders. */
  readonly expected: number
}

export type ListingOutcome = Listing | { readonly unknown: string }

type Environment = Pick<ServerEnvironment, 'clock' | 'logger' | 'lookup' | 'resolver' | 'signal'>

export class PlaceLists {
  readonly #config: ServerConfig
  readonly #env: Environment
  #registry: RegistryView | undefined
  #registered: { readonly atMs: number; readonly outcome: ListingOutcome } | undefined

  constructor(config: ServerConfig, env: Environment) {
    this.#config = config
    this.#env = env
  }

  /** @throws Error with etcd's message if the flags contradict each other */
  async read(): Promise<ListingOutcome> {
    const { discovery, initialCluster } = this.#config
    if (discovery.endpoints.length > 0) return this.#fromRegistry()
    if (discovery.srvDomain === '') return this.#checked(initialCluster)
    // SRV records may show more of the places each time.
    const { resolver } = this.#env
    const found = await membersFromDns(this.#config, false, { resolver, logger: silentLogger }).catch(errorText)
    return typeof found === 'string' ? { unknown: found } : this.#checked(found.config.initialCluster)
  }

  /** Disconnects from the registry. */
  close(): void {
    this.#registry?.close()
    this.#registry = this.#registered = undefined
  }

  async #checked(cluster: ServerConfig['initialCluster']): Promise<Listing> {
    const { name, advertisePeerUrls, initialMembersExpected, discovery } = this.#config
    const own = cluster.get(name)
    const problem =
      own === undefined
        ? duplicateUrl(cluster)
        : await newClusterProblem({ ...this.#config, initialCluster: cluster }, patientLookup(this.#env))
    if (problem !== undefined) throw new Error(problem)
    const places = [...cluster.values()].map(placeOf)
    const expected = initialMembersExpected || places.length
    // SRV records have no order that all members know.
    const founders = discovery.srvDomain === '' ? places.slice(0, expected) : [...places]
    const names = new Map(discovery.srvDomain === '' ? [...cluster].map(([name, urls]) => [placeOf(urls), name]) : [])
    return { own: placeOf(own ?? advertisePeerUrls), places, names, founders: founders.sort(), expected }
  }

  async #fromRegistry(): Promise<ListingOutcome> {
    const { clock } = this.#env
    this.#registry ??= await openRegistry(this.#config, clock)
    const last = this.#registered
    if (last !== undefined && clock.monotonicMs() - last.atMs < REGISTRY_PAUSE_MS) return last.outcome
    const outcome = await this.#registry.read().then(
      ({ size, records }) => this.#fromRecords(size, records),
      (error: unknown) => ({ unknown: `the registry does not tell the members: ${errorText(error)}` }),
    )
    this.#registered = { atMs: clock.monotonicMs(), outcome }
    return outcome
  }

  /** Members that moved have several records, so neither names nor URLs are unique. */
  #fromRecords(size: number, records: readonly string[]): ListingOutcome {
    const places: PlaceUrls[] = []
    for (const record of records) {
      const parsed = parseCluster(record)
      if (!parsed.ok) return { unknown: `the registry has an invalid record: ${quote(record)}` }
      places.push(placeOf([...parsed.value.values()].flat()))
    }
    const founders = places.slice(0, size).sort()
    return { own: placeOf(this.#config.advertisePeerUrls), places, founders, expected: size }
  }
}

export const placeOf = (urls: ServerConfig['advertisePeerUrls']): PlaceUrls => urlTexts(urls).sort().join()
