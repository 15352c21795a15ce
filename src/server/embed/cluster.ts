// `startCluster`: several members in this process. Tests can cut their links, and stop and start them.

import { sleep } from '../../env/index.js'
import { systemClock } from '../../host/index.js'
import { MemoryDisk, MemoryLogs, MemoryStores } from '../../storage/index.js'
import type { ClusterMember, ClusterOptions, EtcdCluster } from './api.js'
import { startUnlessAborted } from './abort.js'
import { EmbeddedMember } from './embedded-member.js'
import { Hub } from './hub.js'
import { MovedClock } from './moved-clock.js'
import { MEMORY, configOf } from './options.js'
import { toolsOf } from './tools.js'

const LEADER_LOOK_MS = 5

/** Resolves when all members serve. @throws as `startEtcd` */
export async function startCluster(size: number, options: ClusterOptions = {}): Promise<EtcdCluster> {
  if (!Number.isInteger(size) || size < 1 || size > 9) throw new RangeError('a cluster has 1 to 9 members')
  const clock = new MovedClock(systemClock)
  let electing: Promise<void> | undefined
  const hub = new Hub(clock, (openMembers) => {
    // Advance the clock instead of waiting for the first election.
    if (openMembers === size) electing ??= clock.advance(lives[0]!.electionMs)
  })
  const names = Array.from({ length: size }, (_, i) => `m${i + 1}`)
  // Nobody listens at these URLs. They only identify the members, as etcd requires.
  const peerUrl = (name: string): string => `http://127.0.0.1:${names.indexOf(name) + 1}`
  const initialCluster = names.map((name) => `${name}=${peerUrl(name)}`).join(',')
  const dataDir = options.dataDir ?? MEMORY
  const disk = dataDir === MEMORY ? new MemoryDisk(clock) : undefined
  const lives = names.map((name) => {
    const own = { name, initialCluster, initialAdvertisePeerUrls: peerUrl(name) }
    const config = configOf({ ...options, ...own, dataDir: dataDir === MEMORY ? MEMORY : `${dataDir}/${name}` })
    const storage = disk && { stores: new MemoryStores(disk), log: new MemoryLogs(disk) }
    return new EmbeddedMember(config, { clock, logger: options.logger, storage, peers: hub, members: size })
  })
  const stop = async (): Promise<void> => {
    // Isolated members transfer no leadership to others that are about to stop as well.
    for (const { id } of lives) if (id !== undefined) hub.isolate(id)
    await Promise.all([...lives.map((life) => life.stop()), electing])
  }
  const tools = toolsOf({ members: lives, clock, disk, stop })
  const start = async (): Promise<void> => {
    const results = await Promise.allSettled(lives.map((life) => life.start(options.signal)))
    const failed = results.find((result) => result.status === 'rejected')
    if (failed === undefined) return
    await tools.close()
    throw failed.reason
  }
  const close = await startUnlessAborted(options.signal, start, tools.close)
  const members = lives.map((life) => memberOf(life, hub))
  return {
    ...tools,
    close,
    [Symbol.asyncDispose]: close,
    reset: async () => {
      hub.rejoinAll()
      await Promise.all(lives.map((life) => life.start()))
      await tools.reset()
    },
    members,
    get endpoints() {
      return members.map(({ endpoint }) => endpoint)
    },
    leader: async () => {
      for (;;) {
        const leader = members.find(({ isLeader }) => isLeader)
        if (leader !== undefined) return leader
        await sleep(systemClock, LEADER_LOOK_MS)
      }
    },
  }
}

const memberOf = (life: EmbeddedMember, hub: Hub): ClusterMember => ({
  name: life.name,
  get endpoint() {
    return life.clientUrls[0]!
  },
  get isLeader() {
    return life.isLeader
  },
  get isRunning() {
    return life.isRunning
  },
  stop: () => life.stop(),
  kill: async () => {
    const { id } = life
    if (id === undefined) return
    hub.isolate(id)
    await life.stop()
    hub.rejoin(id)
  },
  start: () => life.start(),
  isolate: () => {
    if (life.id !== undefined) hub.isolate(life.id)
  },
  rejoin: () => {
    if (life.id !== undefined) hub.rejoin(life.id)
  },
})
