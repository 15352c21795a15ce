// etcdserverpb.Watch: one stream of watchers per call. Connects the transport with the member's watch hub.

import {
  type Caller,
  type CancelCause,
  type Codec,
  joinParts,
  type MessageSource,
  type Service,
  type StreamCall,
  type StreamHandler,
  streamMethod,
} from '../../env/index.js'
import type { MemberApi, WatchRequests, WatchSink } from '../../member/index.js'
import { SharedWatchResponse, DirectWatchCodec, etcdserverpb, eventFieldBytes, watchPieces } from '../../proto/index.js'
import { errors } from './error-catalogue.js'

const { WatchService } = etcdserverpb

/** A response with more bytes of events is sent in pieces: a copy of it would take too long for one turn. */
const COPIED_BYTES_MAX = 256 * 1024
/** Average size from which events are not joined before they are copied into frames. */
const PIECE_BYTES_MIN = 1024

export const watchCodec: Codec<etcdserverpb.WatchResponse & { source?: MessageSource }> = {
  ...DirectWatchCodec,
  pieces(response) {
    if (response instanceof SharedWatchResponse) {
      // Further streams share one encoding.
      if (response.wasSent) return undefined
      response.wasSent = true
    }
    const { events } = response
    return eventFieldBytes(events) > events.length * PIECE_BYTES_MIN ? watchPieces(response) : undefined
  },
  source(response) {
    // The responses of large revisions bring their source (core/mvcc/watch/large-response.ts).
    if (response.source !== undefined) return response.source
    if (response instanceof SharedWatchResponse || eventFieldBytes(response.events) <= COPIED_BYTES_MAX)
      return undefined
    return joinParts(watchPieces(response))
  },
}

export function watchService(member: MemberApi): Service {
  return {
    name: WatchService.name,
    methods: [
      streamMethod({
        ...WatchService.methods.watch,
        response: watchCodec,
        endless: true,
        open: (call, caller) => new WatchCall(member, call, caller),
      }),
    ],
  }
}

class WatchCall implements StreamHandler<etcdserverpb.WatchRequest>, WatchSink {
  readonly call: StreamCall<etcdserverpb.WatchResponse>
  caller: Caller
  readonly #watchers: WatchRequests

  constructor(member: MemberApi, call: StreamCall<etcdserverpb.WatchResponse>, caller: Caller) {
    this.call = call
    this.caller = caller
    this.#watchers = member.openWatch(this, caller)
  }

  get owner(): this {
    return this
  }

  onMessage(request: etcdserverpb.WatchRequest, caller?: Caller): void {
    if (caller?.kind === 'user') this.caller = caller
    this.#watchers.onRequest(request, caller)
  }

  onHalfClose(): void {
    // A client that creates no more watchers still needs the events of the existing ones.
  }

  onCancel(_cause: CancelCause): void {
    this.#watchers.close()
  }

  onDrain(): void {
    this.#watchers.drained()
  }

  hasMoreToSend(): boolean {
    return this.#watchers.isCatchingUp
  }

  send(response: etcdserverpb.WatchResponse): boolean {
    return this.call.send(response)
  }

  get bufferedBytes(): number {
    return this.call.bufferedBytes
  }

  onStalled(): void {
    this.call.fail(errors.responseStalled)
  }

  onOverflow(): void {
    this.call.fail(errors.tooManyRequests)
    this.#watchers.close()
  }
}
