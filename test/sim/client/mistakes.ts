// Planted mistakes that the simulation must find. Each one makes the links of all clients behave as a faulty client
// would.

import { EtcdError, type Link } from '#src/client/index.ts'
import { etcdserverpb, mvccpb } from '#src/proto/index.ts'
import type { Mistake } from './world.ts'

const { RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchResponse } = etcdserverpb

type Send = () => Promise<unknown>

const replace =
  (change: (link: Link, all: readonly Link[]) => Partial<Link>): Mistake =>
  (links) =>
    links.map((link) => ({
      endpoint: link.endpoint,
      unary: (...call) => link.unary(...call),
      stream: (...call) => link.stream(...call),
      close: () => link.close(),
      ...change(link, links),
    }))

/** Runs `around` in place of each transaction. */
const inTxns = (around: (request: etcdserverpb.TxnRequest, send: Send) => Promise<unknown>): Mistake =>
  replace((link) => ({
    unary: (service, method, request, options) => {
      const send = () => link.unary(service, method, request, options)
      return request instanceof TxnRequest ? (around(request, send) as ReturnType<typeof send>) : send()
    },
  }))

const inWatches = (change: (response: etcdserverpb.WatchResponse) => void): Mistake =>
  replace((link) => ({
    async *stream(...call) {
      for await (const response of link.stream(...call)) {
        if (response instanceof WatchResponse) change(response)
        yield response
      }
    },
  }))

const withoutDeletions = (prefix: string): Mistake =>
  inWatches((response) => {
    response.events = response.events.filter((encoded) => {
      const { type, kv } = mvccpb.EventCodec.decode(encoded, 0, encoded.length)
      return type !== mvccpb.EventType.DELETE || !Buffer.from(kv!).includes(prefix)
    })
  })

const withoutClusterId = inWatches(({ header }) => void Object.assign(header ?? {}, { clusterId: 0n }))

/** Falsifies the read by which a watch distinguishes a restore from a lagging member. */
const withFuturePositions = replace((link) => ({
  unary: async (service, method, request, options) => {
    const response = await link.unary(service, method, request, options)
    if (request instanceof RangeRequest && request.keysOnly && response instanceof RangeResponse) {
      Object.assign(response.header!, { clusterId: 0n, revision: Number.MAX_SAFE_INTEGER })
    }
    return response
  },
}))

const isCommit = ({ success }: etcdserverpb.TxnRequest): boolean =>
  success.some(({ requestPut }) => requestPut !== undefined && Buffer.from(requestPut.key).includes('commits/'))

/** Mistakes by name, each with the violation that reveals it. */
export const MISTAKES: Readonly<Record<string, readonly [Mistake, RegExp]>> = {
  'a waiter overlooks the keys before it': [
    inTxns((request, send) => {
      for (const { requestRange } of request.success)
        if (requestRange?.maxCreateRevision) requestRange.maxCreateRevision = 1
      return send()
    }),
    /^two holders/,
  ],
  'a failed withdrawal is not repeated': [
    inTxns((request, send) => {
      if (request.success[0]?.requestDeleteRange === undefined) return send()
      return send().catch(() => Object.assign(new TxnResponse(), { succeeded: true }))
    }),
    /^a free lock is not obtained/,
  ],
  'a withdrawal deletes any revision of its key': [
    inTxns((request, send) => {
      if (request.success[0]?.requestDeleteRange !== undefined) request.compare = []
      return send()
    }),
    /^a holder loses its key before its signal aborts/,
  ],
  'a holder overlooks the deletion of its key': [withoutDeletions('queue/'), /^the signal of a holder does not abort/],
  'a leader overrates its lease': [
    replace((link) => ({
      async *stream(...call) {
        for await (const response of link.stream(...call)) {
          if (response instanceof etcdserverpb.LeaseKeepAliveResponse) response.ttl *= 2
          yield response
        }
      },
    })),
    /^two works run with unaborted signals/,
  ],
  'a map overlooks deletions': [withoutDeletions('config/'), /^a map differs from the store/],
  'a watch overlooks a restore': [
    (links) => withoutClusterId(withFuturePositions(links)),
    /^a map differs from the store/,
  ],
  'a lost commit is always sent again': [
    inTxns((request, send) => (isCommit(request) ? send().catch(send) : send())),
    /^a commit takes effect 2 times/,
  ],
  'a lost commit is reported as refused': [
    inTxns(async (request, send) => {
      if (!isCommit(request)) return send()
      return send().catch(() => Promise.reject(new EtcdError('INVALID_ARGUMENT', 'refused')))
    }),
    /^a commit takes effect, but is reported as failed/,
  ],
  'a commit compares nothing': [
    inTxns((request, send) => {
      if (isCommit(request)) request.compare = []
      return send()
    }),
    /^a commit is based on a stale read/,
  ],
  'streams are not canceled': [
    replace((link) => ({
      stream: (service, method, request, options, onOpen) =>
        link.stream(
          service,
          method,
          request,
          method.name === 'Watch' ? { ...options, signal: undefined } : options,
          onOpen,
        ),
    })),
    /^watchers (multiply|are left)/,
  ],
  'renewals stay with one member': [
    replace((link, [first]) => ({
      stream: (service, method, ...rest) => (method.name === 'Watch' ? link : first!).stream(service, method, ...rest),
    })),
    /^a hung follower costs a lease/,
  ],
}
