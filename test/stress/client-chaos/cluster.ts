// Three members whose connections to each other and to clients go through proxies, and the faults to inject.
import type { SeededRandom } from '#support/base.ts'
import { Network } from '../chaos/cluster/network.ts'
import { type Relay, relayTo } from '../../integration/embed/relay.ts'
import { Cluster, type ClusterMember, freeAddress } from '../../support/cluster.ts'
import type { ServerKind } from '../../support/server.ts'
import { delay, waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const SIZE = 3
const PAUSE_MS_MIN = 300
const PAUSE_MS_MAX = 4_000

export interface Subject {
  readonly kind: ServerKind
  readonly version?: '3.7'
}

export interface ProxiedCluster {
  readonly members: readonly ClusterMember[]
  /** Proxies for clients, one in front of each member. */
  readonly relays: readonly Relay[]
  readonly network: Network
}

export const startProxiedCluster = async (
  bench: Workbench,
  { kind, version }: Subject,
  random: SeededRandom,
): Promise<ProxiedCluster> => {
  let members: readonly ClusterMember[] = []
  const network = bench.own(
    new Network(random, () => new Map(members.filter((each) => each.running).map(({ name, pid }) => [name, pid]))),
  )
  const addresses = await Promise.all(
    Array.from({ length: SIZE }, async (_, i) => {
      const { client, peer } = await freeAddress()
      return { client, peer: await network.add(`m${i + 1}`, peer), peerBehindProxy: peer }
    }),
  )
  const cluster: Cluster = await bench.makeCluster({
    kind,
    size: SIZE,
    addresses,
    flags: ['--heartbeat-interval=100', '--election-timeout=1000'],
    ...(version === undefined ? {} : { version }),
  })
  members = cluster.members
  const relays = await Promise.all(members.map(({ clientUrl }) => relayTo(clientUrl)))
  for (const relay of relays) bench.own(relay)
  const initialCluster = cluster.initialCluster()
  for (const [i, member] of members.entries()) {
    // Clients that ask for the members find the relays.
    member.launch({ initialCluster, extra: ['--advertise-client-urls', relays[i]!.endpoint] })
  }
  await Promise.all(members.map((member) => member.ready()))
  return { members, relays, network }
}

const leaderOf = ({ members }: ProxiedCluster): Promise<ClusterMember> =>
  waitFor('leader', async () => {
    const statuses = await Promise.all(members.map((member) => member.status()))
    return members.find((_, i) => statuses[i] !== undefined && statuses[i].leader === statuses[i].header.member_id)
  })

type Fault = (cluster: ProxiedCluster, random: SeededRandom, during: () => Promise<void>) => Promise<void>

const pauseOf = (random: SeededRandom): Promise<void> => delay(PAUSE_MS_MIN + random.below(PAUSE_MS_MAX - PAUSE_MS_MIN))

/** Each heals what it has done. `during` runs while a majority is up. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  'kill the leader': async (cluster, random, during) => {
    const leader = await leaderOf(cluster)
    await leader.kill()
    await Promise.all([during(), pauseOf(random)])
    leader.launch()
  },
  'kill all': async ({ members }, random) => {
    await Promise.all(members.map((member) => member.kill()))
    await delay(random.below(PAUSE_MS_MIN))
    for (const member of members) member.launch()
  },
  'stop the leader': async (cluster, random, during) => {
    const leader = await leaderOf(cluster)
    leader.pause()
    try {
      await Promise.all([during(), pauseOf(random)])
    } finally {
      leader.resume()
    }
  },
  'cut the leader off from the others': async (cluster, random, during) => {
    const { name } = await leaderOf(cluster)
    const others = cluster.members.map((member) => member.name).filter((other) => other !== name)
    cluster.network.setBetween([name], others, { kind: random.pick(['hold', 'drop']) })
    await Promise.all([during(), pauseOf(random)])
    cluster.network.heal()
  },
  'cut clients off from one member, silently': async ({ relays }, random, during) => {
    const relay = random.pick(relays)
    relay.hang()
    await Promise.all([during(), pauseOf(random)])
    relay.heal()
  },
  'close all connections of clients, again and again': async ({ relays }, random, during) => {
    await during()
    for (let i = 0; i < 4; i++) {
      for (const relay of relays) relay.cut()
      await delay(random.below(PAUSE_MS_MIN * 2))
    }
  },
}
