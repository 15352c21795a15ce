// Servers for the tests of the client: quorate in this process and by URL, and real etcd. Each is a cluster of three.
import '#support/poison.ts'
import { LinkedClient } from '#src/client/index.ts'
import {
  type ConnectOptions,
  type EtcdClient,
  type EtcdCluster,
  EtcdError,
  type WatchEvent,
  connect,
  startCluster,
} from '#src/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { Workbench } from '../../support/workbench.ts'
import { relayTo } from './relay.ts'

export interface Subject {
  readonly client: EtcdClient
  /** Whether the servers are real etcd, for the deliberate differences. */
  readonly isEtcd?: true
  /** Opens another client, by URL, which the caller closes. */
  login(user: NonNullable<ConnectOptions['user']>): Promise<EtcdClient>
  /** Closes the client's connections, without stopping the servers. */
  cut(): void
  /** Kills the leader, and resolves when there is a new one. */
  killLeader(): Promise<void>
}

interface Test {
  teardown(close: () => unknown): void
}

const killLeaderOf = async (cluster: EtcdCluster): Promise<void> => {
  const killed = await cluster.leader()
  await killed.kill()
  await cluster.clock.advance(2_000)
  await cluster.leader()
  await killed.start()
}

const inProcess = async (t: Test): Promise<Subject> => {
  const cluster = await startCluster(3)
  t.teardown(() => cluster.close())
  const killLeader = (): Promise<void> => killLeaderOf(cluster)
  const { client, endpoints, faults } = cluster
  return { client, login: (user) => connect({ endpoints, user }), cut: () => faults.dropWatches(), killLeader }
}

const through = async (t: Test, endpoints: readonly string[]): Promise<Omit<Subject, 'killLeader'>> => {
  const relays = await Promise.all(endpoints.map(relayTo))
  const own = { endpoints: relays.map(({ endpoint }) => endpoint) }
  const client = await connect(own)
  t.teardown(async () => {
    await client.close()
    for (const relay of relays) relay.close()
  })
  return {
    client,
    login: (user) => connect({ ...own, user }),
    cut: () => {
      for (const relay of relays) relay.cut()
    },
  }
}

const byUrl = async (t: Test): Promise<Subject> => {
  const cluster = await startCluster(3)
  t.teardown(() => cluster.close())
  const killLeader = (): Promise<void> => killLeaderOf(cluster)
  return { ...(await through(t, cluster.endpoints)), killLeader }
}

const realEtcd = async (t: Test): Promise<Subject> => {
  const workbench = new Workbench()
  t.teardown(() => workbench.close())
  const cluster = await workbench.startCluster({ kind: 'reference', size: 3 })
  const killLeader = async (): Promise<void> => {
    await (await cluster.leader()).kill()
    await cluster.leader()
  }
  return {
    ...(await through(
      t,
      cluster.members.map(({ clientUrl }) => clientUrl),
    )),
    isEtcd: true,
    killLeader,
  }
}

export const SUBJECTS: readonly [string, (t: Test) => Promise<Subject>, false | string][] = [
  ['a server in this process', inProcess, false],
  ['the same by URL', byUrl, false],
  ['real etcd 3.7', realEtcd, missingReference('3.7')],
]

/** Repeats a write whose outcome is unknown, as programs do. */
export const repeated = async <T>(write: () => Promise<T>): Promise<T> => {
  for (;;) {
    try {
      return await write()
    } catch (error) {
      if (!(error instanceof EtcdError && error.code === 'UNAVAILABLE')) throw error
    }
  }
}

export const eventsOf = async (watch: AsyncIterable<WatchEvent>, count: number): Promise<WatchEvent[]> => {
  const events: WatchEvent[] = []
  for await (const event of watch) if (events.push(event) >= count) break
  return events
}

export const revokeBehindItsBack = async (client: EtcdClient, id: bigint): Promise<void> => {
  if (!(client instanceof LinkedClient)) throw new Error('a client of another kind')
  const { LeaseService, LeaseRevokeRequest } = etcdserverpb
  await client.unary(LeaseService, LeaseService.methods.leaseRevoke, Object.assign(new LeaseRevokeRequest(), { id }))
}
