// A whole member on a simulated disk with a capacity: the start, log, store and reserve of a server, in a simulated
// cluster.
import { EMPTY_BYTES } from '#src/base/index.js'
import { seededRandom } from '#src/base/testing.js'
import { type ServerConfig, loadConfig } from '#src/server/config/index.js'
import { MEMBER, type Status, silentLogger } from '#src/env/index.js'
import { processMemory } from '#src/host/index.js'
import { MetricsRegistry } from '#src/telemetry/metrics/index.js'
import { Member, SnapshotSpace } from '#src/member/index.js'
import { ClusterNetwork, type ClusterNode, SimCluster } from '#src/member/testing-cluster.js'
import { LogLines, planTextFile } from '#src/member/testing.js'
import { MemoryBackend } from '#src/core/mvcc/testing.js'
import { etcdserverpb, valueOf } from '#src/proto/index.js'
import { peerQueryService } from '#src/api/grpc/index.js'
import { DiskDataDir } from '#src/server/bootstrap/disk-data-dir.js'
import { snapshotLoader } from '#src/server/bootstrap/open-data.js'
import { Rebuild } from '#src/server/bootstrap/replace/rebuild.js'
import { bootstrap } from '#src/server/bootstrap/run.js'
import { memberOptions } from '#src/server/member-options.js'
import { MemoryBudget } from '#src/server/memory-budget.js'
import { Resources } from '#src/server/resources.js'
import { StoreMemory } from '#src/server/store-memory.js'
import { encodeV2Store } from '#src/storage/index.js'
import { simCatalogues } from '../support/sim-catalogues.js'
import { SimFileSystem } from '../support/sim-file-system.js'

const { AlarmAction, AlarmType, InternalRaftRequest } = etcdserverpb
const MEMORY = processMemory()

export const newCluster = (): SimCluster =>
  new SimCluster({ serve: peerQueryService, newBackend: () => new MemoryBackend(), newRandom: seededRandom })

export class DiskMember {
  readonly fs: SimFileSystem
  readonly #cluster: SimCluster
  readonly #config: ServerConfig
  readonly #catalogues: ReturnType<typeof simCatalogues>
  readonly #seed: number
  #node: ClusterNode | undefined

  /** `names`: all members of the new cluster. */
  constructor(
    cluster: SimCluster,
    given: { name: string; names: string[]; capacityBytes: number; seed: number; flags?: string[] },
  ) {
    const { name, names, capacityBytes, seed, flags = [] } = given
    const urlOf = (name: string): string => `http://127.0.0.1:${1000 + names.indexOf(name)}`
    const words = [
      ...['--data-dir=/data', `--name=${name}`, `--initial-advertise-peer-urls=${urlOf(name)}`],
      `--initial-cluster=${names.map((each) => `${each}=${urlOf(each)}`).join()}`,
      ...['--snapshot-catchup-entries=2', ...flags],
    ]
    this.#config = (loadConfig(words, {}, () => EMPTY_BYTES) as { config: ServerConfig }).config
    this.#cluster = cluster
    this.#seed = seed * 10 + names.indexOf(name)
    this.fs = new SimFileSystem({ random: seededRandom(this.#seed) })
    this.fs.capacityBytes = capacityBytes
    this.#catalogues = simCatalogues(this.fs)
  }

  get node(): ClusterNode {
    return this.#node!
  }

  get hasAlarm(): boolean {
    return this.node.state.alarms.has(AlarmType.NOSPACE)
  }

  /** Opens the data and connects the member; `node.member.open` follows. */
  async start(): Promise<void> {
    const [config, cluster] = [this.#config, this.#cluster]
    const logger = new LogLines()
    const fatal: Error[] = []
    const memory = new MemoryBudget(config, MEMORY)
    // The timers of an earlier life run on, and must not reach the disk of this one.
    const fs = this.fs.ofThisLife()
    const plain = {
      clock: cluster.clock,
      random: seededRandom(this.#seed),
      fs,
      logger,
      memory,
      directories: this.fs.directories,
      metrics: new MetricsRegistry(),
      lookup: async () => '127.0.0.1',
      onFatal: (error: Error) => void fatal.push(error),
    }
    const dataDir = await DiskDataDir.open(config, plain, {
      onProgress: () => undefined,
      openCatalogue: this.#catalogues,
    })
    const env = { ...plain, fs: dataDir.fs }
    const alone = (): Promise<never> => Promise.reject(new Error('no other member'))
    const eventHistory = { did: () => undefined, waits: () => undefined }
    const indexes = new StoreMemory(memory, logger)
    const late: { member?: Member } = {}
    const onRows = (): void => late.member?.noteRows()
    const parts = {
      dataDir,
      indexes,
      onRows,
      fetch: alone,
      formation: undefined,
      firstState: undefined,
      report: { step: () => undefined },
      rebuild: new Rebuild(config, env, { fetch: alone, ask: alone, eventHistory }),
    }
    const data = await cluster.drive(bootstrap(config, env, parts, new Resources(silentLogger)))
    const { store, backend, state, started } = data
    const { space: disk, stores: directories } = dataDir
    const network = new ClusterNetwork(cluster, started.memberId)
    const load = snapshotLoader(config, env, indexes, onRows)
    const space = new SnapshotSpace(env.clock, config.memberDir, disk.spareBytes)
    const member = (late.member = new Member(
      {
        ...env,
        ...state,
        backend,
        started,
        network,
        disk,
        snapshots: { directories, store, switched: backend, indexes, load, space },
        membershipData: (membership) =>
          encodeV2Store({ members: membership.members(), removed: [], clusterVersion: membership.clusterVersion }),
        planDatabaseFile: planTextFile,
        onRemoved: () => undefined,
      },
      memberOptions(config, memory.shares, disk.data.unitBytes),
    ))
    const node = { name: config.name, member, state, network, logger, fatal, removals: 0, isClosed: false }
    this.#node = node as ClusterNode
    cluster.nodes.set(member.id, this.#node)
    cluster.heal()
  }

  /** Cuts the power. */
  crash(): void {
    this.#cluster.kill(this.node)
    this.fs.crash({ random: seededRandom(this.#seed) })
    void this.node.member.close().catch(() => undefined)
  }

  put(key: string, value: string): Promise<Status | undefined> {
    const put = Object.assign(new etcdserverpb.PutRequest(), { key: Buffer.from(key), value: Buffer.from(value) })
    return this.#propose({ put })
  }

  delete(key: string, rangeEnd = ''): Promise<Status | undefined> {
    const range = { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) }
    return this.#propose({ deleteRange: Object.assign(new etcdserverpb.DeleteRangeRequest(), range) })
  }

  /** Waits for the end of the compaction. */
  async compact(): Promise<void> {
    const { revision } = this.node.member
    await this.#propose({ compaction: Object.assign(new etcdserverpb.CompactionRequest(), { revision }) })
    await this.#cluster.clock.until(() => !this.node.state.store.isCompacting || this.node.fatal.length > 0)
  }

  /** Returns the error, if it fails. */
  defragment(): Promise<unknown> {
    return this.#cluster.drive(this.node.member.defragment().catch((error: unknown) => error))
  }

  async disarm(): Promise<void> {
    for (const { memberId, alarm } of this.node.state.alarms.list()) {
      const request = { action: AlarmAction.DEACTIVATE, memberId, alarm }
      await this.#propose({ alarm: Object.assign(new etcdserverpb.AlarmRequest(), request) })
    }
  }

  /** Reads `keys`, leaving out those that do not exist. The read is linearizable unless `isLocal`. */
  read(keys: Iterable<string>, isLocal = false): Promise<Map<string, string>> {
    const { member } = this.node
    const call = <T>(begin: (done: (result: T) => void, onFailed: (status: Status) => void) => void): Promise<T> =>
      new Promise((resolve, reject) => begin(resolve, ({ message }) => reject(new Error(message))))
    const readAll = async (): Promise<Map<string, string>> => {
      if (!isLocal) await call((done, onFailed) => member.readBarrier({ onReady: () => done(true), onFailed }))
      const found = new Map<string, string>()
      for (const key of keys) {
        const request = Object.assign(new etcdserverpb.RangeRequest(), { key: Buffer.from(key) })
        const { kvs } = await call<etcdserverpb.RangeResponse>((done, onFailed) => {
          const { decode, encode } = etcdserverpb.RangeResponseCodec
          // The values are valid until the end of the turn.
          member.range(request, MEMBER, { onResult: (response) => done(decode(encode(response))), onFailed })
        })
        for (const pair of kvs) found.set(key, Buffer.from(valueOf(pair)).toString())
      }
      return found
    }
    return this.#cluster.drive(readAll())
  }

  #propose(body: Partial<etcdserverpb.InternalRaftRequest>): Promise<Status | undefined> {
    const request = Object.assign(new InternalRaftRequest(), body)
    return this.#cluster.drive(
      new Promise((resolve) =>
        this.node.member.propose(request, MEMBER, { onApplied: ({ status }) => resolve(status), onFailed: resolve }),
      ),
    )
  }
}
