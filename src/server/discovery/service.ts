// Reads and writes the keys of the cluster that serves as discovery service, through the member that responds first.

import { EMPTY_BYTES, errorText, prefixEndBytes } from '../../base/index.js'
import { type Client, callFailure } from '../../client/index.js'
import { type Clock, Code } from '../../env/index.js'
import { etcdserverpb, messageOf, mvccpb } from '../../proto/index.js'

/** Entry with spaces trimmed from key and value. */
export interface DiscoveryEntry {
  readonly key: string
  readonly value: string
  readonly createRevision: number
}

/** Every call throws etcd's error if the discovery service does not respond in time; the next call connects again. */
export interface DiscoveryService {
  read(key: string): Promise<string | undefined>
  /** Lists all entries below the prefix at one revision. */
  list(prefix: string): Promise<{ readonly entries: readonly DiscoveryEntry[]; readonly revision: number }>
  write(key: string, value: string): Promise<void>
  /** Changes below the prefix from the revision on. Ends only with an error. */
  changes(prefix: string, revision: number): AsyncIterable<readonly DiscoveryEntry[]>
  close(): void
}

export interface DiscoveryServiceOptions {
  readonly clock: Clock
  readonly endpoints: readonly string[]
  /** Resolves when the endpoint has answered and accepted the user. */
  readonly connect: (endpoint: string, timeoutMs: number) => Promise<Client>
  /** Timeout of each call, including the connection. */
  readonly requestTimeoutMs: number
}

const { KVService, RangeRequest, PutRequest, WatchRequest, WatchCreateRequest, WatchService } = etcdserverpb

export class RemoteDiscoveryService implements DiscoveryService {
  readonly #options: DiscoveryServiceOptions
  #client: Client | undefined

  constructor(options: DiscoveryServiceOptions) {
    this.#options = options
  }

  /**
   * Connects within `timeoutMs`; calls also connect on demand.
   * @throws when no endpoint accepts this client
   */
  async open(timeoutMs: number): Promise<void> {
    this.#client = await this.#connect(timeoutMs).catch(rethrow)
  }

  async read(key: string): Promise<string | undefined> {
    const { kvs } = await this.#range(Buffer.from(key), EMPTY_BYTES)
    if (kvs[0] === undefined) return undefined
    return Buffer.from(mvccpb.KeyValueCodec.decode(kvs[0], 0, kvs[0].length).value).toString()
  }

  async list(prefix: string): Promise<{ entries: DiscoveryEntry[]; revision: number }> {
    const key = Buffer.from(prefix)
    const { kvs, header } = await this.#range(key, prefixEndBytes(key))
    return { entries: kvs.map(entryOf), revision: header?.revision ?? 0 }
  }

  async write(key: string, value: string): Promise<void> {
    const request = new PutRequest()
    request.key = Buffer.from(key)
    request.value = Buffer.from(value)
    await this.#call((client, limitMs) => client.unary(KVService.name, KVService.methods.put, request, limitMs))
  }

  async *changes(prefix: string, revision: number): AsyncGenerator<DiscoveryEntry[], void, undefined> {
    const request = new WatchRequest()
    request.createRequest = new WatchCreateRequest()
    request.createRequest.key = Buffer.from(prefix)
    request.createRequest.rangeEnd = prefixEndBytes(request.createRequest.key)
    request.createRequest.startRevision = revision
    const client = await this.#call(async (client) => client)
    try {
      for await (const response of client.stream(WatchService.name, WatchService.methods.watch, request)) {
        if (response.canceled) throw new Error(response.cancelReason || 'the watch was canceled')
        if (response.events.length > 0) yield response.events.map(changedEntryOf)
      }
      throw new Error('the watch ended')
    } catch (error) {
      this.close()
      return rethrow(error)
    }
  }

  close(): void {
    this.#client?.close()
    this.#client = undefined
  }

  #range(key: Uint8Array, rangeEnd: Uint8Array): Promise<etcdserverpb.RangeResponse> {
    const request = messageOf(RangeRequest, { key, rangeEnd })
    return this.#call((client, limitMs) => client.unary(KVService.name, KVService.methods.range, request, limitMs))
  }

  async #call<T>(run: (client: Client, limitMs: number) => Promise<T>): Promise<T> {
    const { clock, requestTimeoutMs } = this.#options
    const startedMs = clock.monotonicMs()
    try {
      this.#client ??= await this.#connect(requestTimeoutMs)
      return await run(this.#client, Math.max(1, startedMs + requestTimeoutMs - clock.monotonicMs()))
    } catch (error) {
      this.close()
      return rethrow(error)
    }
  }

  /** Connects to the endpoint that responds first. */
  async #connect(timeoutMs: number): Promise<Client> {
    const attempts = this.#options.endpoints.map((endpoint) => this.#options.connect(endpoint, timeoutMs))
    try {
      const first = await Promise.any(attempts)
      for (const attempt of attempts) {
        void attempt.then(
          (client) => client !== first && client.close(),
          () => undefined,
        )
      }
      return first
    } catch (error) {
      const reasons = (error as AggregateError).errors
      // Prefer the response of an endpoint to a failed connection.
      throw reasons.find((reason) => callFailure(reason) !== undefined) ?? reasons[0]
    }
  }
}

/** Throws etcd's error. Every timeout becomes "context deadline exceeded", with the original error as cause. */
const rethrow = (error: unknown): never => {
  const failure = callFailure(error)
  const text = failure?.details ?? errorText(error)
  if (Number(failure?.code) === Code.deadlineExceeded) throw new Error('context deadline exceeded', { cause: error })
  const isAway = failure === undefined && text.startsWith('no connection to ')
  throw new Error(isAway ? `context deadline exceeded (${text})` : text, { cause: error })
}

const entryOf = (bytes: Uint8Array): DiscoveryEntry => {
  const { key, value, createRevision } = mvccpb.KeyValueCodec.decode(bytes, 0, bytes.length)
  return { key: Buffer.from(key).toString().trim(), value: Buffer.from(value).toString().trim(), createRevision }
}

/** A deletion has a key and no value. */
const changedEntryOf = (bytes: Uint8Array): DiscoveryEntry =>
  entryOf(mvccpb.EventCodec.decode(bytes, 0, bytes.length).kv ?? EMPTY_BYTES)
