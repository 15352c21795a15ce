// Open watch streams of a member, which a test can break as a lost connection does.

import { type CallGate, Code, type GatedStream, type Status } from '../../env/index.ts'

const WATCH = 'etcdserverpb.Watch'
const LOST: Status = { code: Code.unavailable, message: 'transport is closing' }

export class WatchStreams {
  readonly #open = new Set<GatedStream>()

  inFrontOf(gate: CallGate): CallGate {
    return {
      unary: (method, request, metadata) => gate.unary(method, request, metadata),
      openStream: (method, metadata, stream) => {
        const refusal = gate.openStream(method, metadata, stream)
        if (refusal === undefined && method.service === WATCH) this.#open.add(stream)
        return refusal
      },
      closeStream: (stream) => {
        this.#open.delete(stream)
        gate.closeStream(stream)
      },
    }
  }

  cut(): void {
    for (const stream of [...this.#open]) stream.abort(LOST)
  }
}
