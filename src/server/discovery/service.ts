// Reads and writes the keys of the cluster that serves as discovery service, through the member that responds first.

import { EMPTY_BYTES, errorText, prefixEndBytes } from '../../base/index.ts'
import { Endpoints, type Link, hasCode, connectFailuresOf } from '../../client/index.ts'
import type { Clock } from '../../env/index.ts'
import { etcdserverpb, messageOf, mvccpb } from '../../proto/index.ts'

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
  readonly linkTo: (endpoint: string) => Link
  /** Timeout of a connection, and of each call. */
  readonly requestTimeoutMs: number
}

const { KVService, RangeRequest, PutRequest, WatchRequest, WatchCreateRequest, WatchService } = etcdserverpb

export class RemoteDiscoveryService implements DiscoveryService {
  readonly #options: DiscoveryServiceOptions
  #endpoints: Endpoints | undefined

  constructor(options: DiscoveryServiceOptions) {
    this.#options = options
  }

  /**
   * Connects within `timeoutMs`; calls also connect on demand.
   * @throws when no endpoint accepts this client
   */
  async open(timeoutMs: number): Promise<void> {
    const { MaintenanceService: service, StatusRequest } = etcdserverpb
    const logIn = (endpoints: Endpoints): Promise<unknown> =>
      endpoints.any(service, service.methods.status, new StatusRequest(), { timeoutMs }).catch((error: unknown) => {
        // Some versions of etcd allow Status only for root. That error still shows that the login has worked.
        if (!hasCode(error, 'PERMISSION_DENIED')) throw error
      })
    await this.#call(logIn, timeoutMs)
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
    await this.#call((endpoints) => endpoints.any(KVService, KVService.methods.put, request))
  }

  async *changes(prefix: string, revision: number): AsyncGenerator<DiscoveryEntry[], void, undefined> {
    const request = new WatchRequest()
    request.createRequest = new WatchCreateRequest()
    request.createRequest.key = Buffer.from(prefix)
    request.createRequest.rangeEnd = prefixEndBytes(request.createRequest.key)
    request.createRequest.startRevision = revision
    const member = await this.#call((endpoints) => endpoints.follow(async (connected) => connected))
    try {
      for await (const response of member.stream(WatchService, WatchService.methods.watch, request)) {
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
    this.#endpoints?.close()
    this.#endpoints = undefined
  }

  #range(key: Uint8Array, rangeEnd: Uint8Array): Promise<etcdserverpb.RangeResponse> {
    const request = messageOf(RangeRequest, { key, rangeEnd })
    return this.#call((endpoints) => endpoints.any(KVService, KVService.methods.range, request))
  }

  async #call<T>(
    run: (endpoints: Endpoints) => Promise<T>,
    dialTimeoutMs = this.#options.requestTimeoutMs,
  ): Promise<T> {
    const { clock, endpoints, linkTo, requestTimeoutMs: timeoutMs } = this.#options
    // This client need not keep the process alive: the starting server does that.
    const stayAwake = () => (): void => undefined
    try {
      return await run(
        (this.#endpoints ??= new Endpoints(endpoints, { clock, stayAwake, linkTo, dialTimeoutMs, timeoutMs })),
      )
    } catch (error) {
      this.close()
      return rethrow(error)
    }
  }
}

/** Rethrows an error in etcd's words, in which a failed connection is "context deadline exceeded". */
const rethrow = (error: unknown): never => {
  const text = errorText(error)
  throw new Error(connectFailuresOf(error).length > 0 ? `context deadline exceeded (${text})` : text, {
    cause: error,
  })
}

const entryOf = (bytes: Uint8Array): DiscoveryEntry => {
  const { key, value, createRevision } = mvccpb.KeyValueCodec.decode(bytes, 0, bytes.length)
  return { key: Buffer.from(key).toString().trim(), value: Buffer.from(value).toString().trim(), createRevision }
}

/** Decodes a watch event. For a deletion, the entry's value is empty. */
const changedEntryOf = (bytes: Uint8Array): DiscoveryEntry =>
  entryOf(mvccpb.EventCodec.decode(bytes, 0, bytes.length).kv ?? EMPTY_BYTES)
