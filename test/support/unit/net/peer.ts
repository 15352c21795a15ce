// Test support for this directory: members on loopback sockets, each with its own port, that record what they receive.

import { createHash } from 'node:crypto'
import { clusterId, index, memberId, term, type MemberId } from '#src/base/index.ts'
import { seededRandom, until } from '../base.ts'
import {
  type LabelledMetrics,
  type LogFields,
  type Logger,
  type PeerReceiver,
  type Service,
  type IncomingSnapshotWriter,
} from '#src/env/index.ts'
import { FAR_MS } from '../env.ts'
import { raftpb } from '#src/proto/index.ts'
import { listenSpecs } from '#src/net/address.ts'
import { ServicePort } from '#src/net/service-port.ts'
import { createGrpcServer } from '#src/net/grpc/index.ts'
import { grpcOptions, realClock } from '../net.ts'
import { PEER_LIMITS } from '#src/net/peer/limits.ts'
import { createPeerNetwork } from '#src/net/peer/network.ts'
import type { PeerNetworkOptions, RaftNetwork } from '#src/net/peer/options.ts'

/** Metrics by `name{values}`; histograms count their observations. */
export class TestMetrics implements LabelledMetrics {
  readonly values = new Map<string, number>()

  of(name: string, ...labels: string[]): number {
    return this.values.get(`${name}{${labels.join(',')}}`) ?? 0
  }

  readonly #cell = (key: string) => ({
    inc: (by = 1) => void this.values.set(key, (this.values.get(key) ?? 0) + by),
    set: (value: number) => void this.values.set(key, value),
    observe: () => void this.values.set(key, (this.values.get(key) ?? 0) + 1),
  })

  counter = (name: string) => this.#cell(`${name}{}`)
  gauge = (name: string) => this.#cell(`${name}{}`)
  gaugeFrom = () => undefined
  histogram = (name: string) => this.#cell(`${name}{}`)
  readonly #family =
    (name: string) =>
    (...labels: string[]) =>
      this.#cell(`${name}{${labels.join(',')}}`)
  counters = this.#family
  gauges = this.#family
  histograms = this.#family
  forget = () => undefined
}

export class TestLog implements Logger {
  readonly debugEnabled = false
  readonly lines: { readonly message: string; readonly fields: LogFields }[] = []

  count(message: string): number {
    return this.lines.filter((line) => line.message === message).length
  }

  readonly #add = (message: string, fields: LogFields = {}): void => void this.lines.push({ message, fields })
  debug = this.#add
  info = this.#add
  warn = this.#add
  error = this.#add
}

/** Records everything. */
export class TestReceiver implements PeerReceiver<raftpb.Message> {
  readonly messages: raftpb.Message[] = []
  readonly batches: number[] = []
  readonly unreachable: MemberId[] = []
  removed = 0
  /** Result of `beginSnapshot`. */
  receipt: ((message: raftpb.Message) => Promise<IncomingSnapshotWriter | undefined>) | undefined

  onMessages(messages: readonly raftpb.Message[]): void {
    this.batches.push(messages.length)
    for (const message of messages) this.messages.push(message)
  }

  onUnreachable(id: MemberId): void {
    this.unreachable.push(id)
  }

  onRemoved(): void {
    this.removed++
  }

  async beginSnapshot(message: raftpb.Message): Promise<IncomingSnapshotWriter | undefined> {
    return this.receipt?.(message)
  }
}

export interface TestMember {
  readonly id: MemberId
  readonly url: string
  readonly port: number
  readonly network: RaftNetwork
  readonly receiver: TestReceiver
  readonly metrics: TestMetrics
  readonly log: TestLog
  /** Closes the peer port; the network stays open. */
  closePort(): Promise<void>
  close(): Promise<void>
}

export const CLUSTER = clusterId(0xc1n)
const PORT_GRACE_MS = 200
const FAR_TIMEOUTS = { dialTimeoutMs: FAR_MS, readTimeoutMs: FAR_MS, writeTimeoutMs: FAR_MS }

/** Starts a member that listens, with an open network and an empty member list. */
export async function startMember(
  id: number,
  overrides: Partial<PeerNetworkOptions> & {
    readonly port?: number
    readonly isClosed?: boolean
    /** False: like a release without callbacks. */
    readonly callsBack?: boolean
    readonly services?: (network: RaftNetwork) => readonly Service[]
    /** Creates the network. Default: links in our own protocol alone. */
    readonly create?: (options: PeerNetworkOptions) => RaftNetwork
  } = {},
): Promise<TestMember> {
  const clock = overrides.clock ?? realClock
  const peerPort = new ServicePort({
    specs: listenSpecs([`http://127.0.0.1:${overrides.port ?? 0}`]),
    tls: undefined,
    clock: realClock,
    logger: new TestLog(),
    endpoint: 'peer',
    connectionsMax: 1000,
  })
  await peerPort.open()
  const { port } = peerPort.listeners[0]!
  const url = `http://127.0.0.1:${port}`
  const metrics = new TestMetrics()
  const log = new TestLog()
  const network = (overrides.create ?? createPeerNetwork)({
    memberId: memberId(BigInt(id)),
    clusterId: CLUSTER,
    serverVersion: '3.7.0',
    minClusterVersion: '3.0.0',
    peerUrls: [url],
    // Timeouts end only on a clock that the test moves.
    ...(clock === realClock ? FAR_TIMEOUTS : { dialTimeoutMs: 2000 }),
    clock,
    random: seededRandom(id),
    logger: log,
    metrics,
    ...overrides,
  })
  const grpc = createGrpcServer({
    ...grpcOptions([...network.services, ...(overrides.services?.(network) ?? [])]),
    receiveBytesMax: PEER_LIMITS.commonFrameBytes,
  })
  peerPort.serve({
    grpc,
    http: (request, response) => {
      if (network.respond?.(request, response) !== true) response.writeHead(404).end('404 page not found\n')
    },
  })
  const receiver = new TestReceiver()
  if (overrides.isClosed !== true) network.open(receiver, overrides.callsBack === false ? undefined : grpc)
  return {
    id: memberId(BigInt(id)),
    url,
    port,
    network,
    receiver,
    metrics,
    log,
    closePort: () => peerPort.close(PORT_GRACE_MS),
    close: async () => {
      await network.close()
      await peerPort.close(PORT_GRACE_MS)
    },
  }
}

/** Adds all members to each other's lists. */
export function join(...members: TestMember[]): void {
  const peers = members.map(({ id, url }) => ({ id, urls: [url] }))
  for (const { network } of members) network.setPeers(peers, [])
}

export const connected = (...members: TestMember[]): Promise<void> =>
  until(() => members.every((a) => members.every((b) => a === b || a.network.activeSinceMs(b.id) !== undefined)))

export function message(
  type: number,
  from: TestMember | MemberId,
  to: TestMember | MemberId,
  fields: Partial<raftpb.Message> = {},
): raftpb.Message {
  const made = new raftpb.Message()
  made.type = type
  made.from = typeof from === 'bigint' ? from : from.id
  made.to = typeof to === 'bigint' ? to : to.id
  made.term = term(7)
  return Object.assign(made, fields)
}

export function entries(first: number, count: number, dataBytes: number): raftpb.Entry[] {
  return Array.from({ length: count }, (_, i) => {
    const entry = new raftpb.Entry()
    entry.term = term(7)
    entry.index = index(first + i)
    entry.data = new Uint8Array(dataBytes).fill((first + i) & 0xff)
    return entry
  })
}

/** Hashes the received data; `gate` delays every write. */
export class TestReceipt implements IncomingSnapshotWriter {
  readonly hash = createHash('sha256')
  sizeBytes = 0
  writes = 0
  ended: 'finished' | 'aborted' | undefined
  gate: Promise<void> | undefined
  failure: Error | undefined
  /** The member that receives the snapshot, and gets `message` when it is complete. */
  readonly receiver: TestMember
  message: raftpb.Message | undefined

  constructor(receiver: TestMember) {
    this.receiver = receiver
    receiver.receiver.receipt = async (message) => {
      this.message = message
      return this
    }
  }

  async write(chunk: Uint8Array): Promise<void> {
    this.writes++
    await this.gate
    if (this.failure !== undefined) throw this.failure
    this.hash.update(chunk)
    this.sizeBytes += chunk.length
  }

  async finish(): Promise<void> {
    this.#end('finished')
    this.receiver.receiver.messages.push(this.message!)
  }

  async abort(): Promise<void> {
    this.#end('aborted')
  }

  #end(how: 'finished' | 'aborted'): void {
    if (this.ended !== undefined) throw new Error('ended twice')
    this.ended = how
  }
}

/** A source with pieces of odd sizes, which counts the bytes read and notices its end. */
export class Source {
  readonly hash = createHash('sha256')
  readonly #sizes: readonly number[]
  givenBytes = 0
  isEnded = false
  failure: Error | undefined

  constructor(sizes: readonly number[]) {
    this.#sizes = sizes
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    const piece = Buffer.alloc(Math.max(...this.#sizes, 1))
    try {
      for (const [i, size] of this.#sizes.entries()) {
        // Reuse the memory: the reader has only borrowed it.
        piece.fill(i & 0xff)
        this.hash.update(piece.subarray(0, size))
        this.givenBytes += size
        yield piece.subarray(0, size)
      }
      if (this.failure !== undefined) throw this.failure
    } finally {
      this.isEnded = true
    }
  }
}

/** The message in front of a snapshot from `a` to `b`. */
export const snapshotMessage = (a: TestMember | MemberId, b: TestMember | MemberId): raftpb.Message => {
  const snapshot = new raftpb.Snapshot()
  snapshot.data = Buffer.from('{"members":[]}')
  snapshot.metadata = new raftpb.SnapshotMetadata()
  snapshot.metadata.index = index(1234)
  return message(raftpb.MessageType.MsgSnap, a, b, { snapshot })
}
