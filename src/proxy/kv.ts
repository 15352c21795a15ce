// Reads and writes of keys: the cache, the order of revisions, and leased keys.

import { type MethodOf, errorOf } from '../client/index.js'
import {
  Code,
  type Codec,
  type Method,
  type Metrics,
  PieceSource,
  type UnaryCall,
  streamMethod,
  unaryMethod,
} from '../env/index.js'
import { etcdserverpb, requestKindOf } from '../proto/index.js'
import type { Leasing } from './leasing.js'
import type { KeyRange, RangeCache } from './range-cache.js'
import { relayStream, relayUnary, tokenOf } from './relay.js'
import { type Origin, type Upstream, message } from './upstream.js'

const { KVService, RangeRequest, RangeResponseCodec, RequestOp } = etcdserverpb
const { methods } = KVService
const NO_GREATER_REVISION =
  'etcdclient: no cluster members have a revision higher than the previously received revision'

const SOURCE_BYTES_MIN = 64 * 1024
/**
 * Codec of responses that are encoded already, as cached ones are. Calls with a source wait for a client that is behind,
 * instead of making its other calls be refused.
 */
const ENCODED: Codec<Uint8Array> = {
  encode: (bytes) => bytes,
  decode: (bytes) => bytes,
  source: (bytes) => (bytes.length > SOURCE_BYTES_MIN ? new PieceSource([bytes]) : undefined),
}

export interface KvParts {
  readonly upstream: Upstream
  readonly cache: RangeCache
  readonly metrics: Metrics
  readonly leasing: Leasing | undefined
  /** No read is older than a response that came before it began. */
  readonly isOrdered: boolean
}

interface Answer {
  readonly header: etcdserverpb.ResponseHeader | undefined
}

export class KvProxy {
  readonly #parts: KvParts
  /** Highest revision of a response, if reads are ordered. */
  #revision = 0
  #hits = 0
  #misses = 0

  constructor(parts: KvParts) {
    this.#parts = parts
    const { metrics, cache } = parts
    metrics.gaugeFrom('etcd_grpc_proxy_cache_keys_total', 'Ranges in the cache.', () => cache.size)
    metrics.gaugeFrom(
      'etcd_grpc_proxy_cache_hits_total',
      'Serializable reads that the cache answered.',
      () => this.#hits,
    )
    metrics.gaugeFrom(
      'etcd_grpc_proxy_cache_misses_total',
      'Serializable reads that were not in the cache.',
      () => this.#misses,
    )
  }

  methods(): Method[] {
    return [
      unaryMethod({
        ...methods.range,
        response: ENCODED,
        handle: (request, call) => this.#range(request, call),
      }),
      streamMethod({
        ...methods.rangeStream,
        open: (call) => relayStream(call, (request, origin) => this.#rangeStream(request, origin)),
      }),
      this.#writing(methods.put, 'requestPut', (op) => op.responsePut),
      this.#writing(methods.deleteRange, 'requestDeleteRange', (op) => op.responseDeleteRange),
      this.#writing(methods.txn, 'requestTxn', (op) => op.responseTxn),
    ]
  }

  #range(request: etcdserverpb.RangeRequest, call: UnaryCall<Uint8Array>): void {
    const { cache, leasing } = this.#parts
    const token = tokenOf(call.metadata)
    if (request.serializable) {
      const cached = cache.get(token, request)
      if (cached !== undefined && cached.revision >= this.#revision) {
        this.#hits++
        return call.respond(cached.bytes)
      }
      this.#misses++
    }
    const keep = cache.reserve(token, request)
    relayUnary(call, async (origin) => {
      const response =
        (leasing && (await leasing.read(request, origin))) ?? (await this.#read(methods.range, request, origin))
      this.#note(response)
      const bytes = RangeResponseCodec.encode(response)
      keep({ revision: revisionOf(response), bytes })
      return bytes
    })
  }

  async *#rangeStream(request: etcdserverpb.RangeRequest, origin: Origin) {
    // A stream that has begun cannot be repeated.
    const ordered = this.#parts.isOrdered ? linearizable(request) : request
    for await (const piece of this.#parts.upstream.stream(KVService, methods.rangeStream, ordered, origin)) {
      if (piece.rangeResponse !== undefined) this.#note(piece.rangeResponse)
      yield piece
    }
  }

  /** Repeats the read of a member that is behind as a linearizable one. The first read after a start is one too. */
  async #read<Req, Res extends Answer>(
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    origin: Origin,
  ): Promise<Res> {
    const { upstream, isOrdered } = this.#parts
    const lowest = this.#revision
    if (!isOrdered || lowest > 0) {
      const response = await upstream.ask(KVService, method, request, origin)
      if (revisionOf(response) >= lowest) return response
    }
    const response = await upstream.ask(KVService, method, linearizable(request), origin)
    if (revisionOf(response) < lowest) throw errorOf(Code.unknown, NO_GREATER_REVISION)
    return response
  }

  #writing<Req extends object, Res extends Answer>(
    method: MethodOf<Req, Res, 'unary'>,
    field: keyof etcdserverpb.RequestOp,
    responseIn: (op: etcdserverpb.ResponseOp) => Res | undefined,
  ): Method {
    const { upstream, cache, leasing } = this.#parts
    const send = async (request: Req, written: readonly KeyRange[], origin: Origin): Promise<Res> => {
      if (written.length === 0) return this.#read(method, request, origin)
      if (leasing === undefined) return upstream.ask(KVService, method, request, origin)
      const { header, responses } = await leasing.write(message(RequestOp, { [field]: request }), written, origin)
      return { ...responseIn(responses[0]!)!, header }
    }
    const write = async (request: Req, origin: Origin): Promise<Res> => {
      const { touched, written } = rangesOf(request)
      try {
        const response = await send(request, written, origin)
        this.#note(response)
        return response
      } finally {
        // A write that failed may have happened. Compared keys go too: a client that lost a race reads them again.
        if (touched.length > RANGES_MAX) cache.clear()
        else for (const range of touched) cache.invalidate(range)
      }
    }
    const handle = (request: Req, call: UnaryCall<Uint8Array>): void =>
      relayUnary(call, async (origin) => method.response.encode(await write(request, origin)))
    // A put never waits for earlier responses.
    const response = field === 'requestPut' ? { encode: ENCODED.encode, decode: ENCODED.decode } : ENCODED
    return unaryMethod({ ...method, response, handle })
  }

  #note(response: Answer): void {
    if (this.#parts.isOrdered) this.#revision = Math.max(this.#revision, revisionOf(response))
  }
}

/** Ranges of one transaction above which emptying the cache is cheaper than searching it for each. */
const RANGES_MAX = 64

const revisionOf = ({ header }: Answer): number => header?.revision ?? 0

function rangesOf(request: object): { touched: KeyRange[]; written: KeyRange[] } {
  const touched: KeyRange[] = []
  const written: KeyRange[] = []
  requestKindOf(request).visitKeys?.(request, {
    range(right, key, rangeEnd) {
      touched.push({ key, rangeEnd })
      if (right === 'write') written.push({ key, rangeEnd })
      return true
    },
    lease: () => true,
    leases: () => true,
  })
  return { touched, written }
}

/** Returns a range, or a transaction of ranges, that is not serializable. */
function linearizable<T>(request: T): T {
  if (request instanceof RangeRequest) return Object.assign(new RangeRequest(), request, { serializable: false })
  if (!(request instanceof etcdserverpb.TxnRequest)) return request
  const changed = (op: etcdserverpb.RequestOp) =>
    message(RequestOp, { ...op, requestRange: linearizable(op.requestRange) })
  const branches = { success: request.success.map(changed), failure: request.failure.map(changed) }
  return Object.assign(new etcdserverpb.TxnRequest(), request, branches)
}
