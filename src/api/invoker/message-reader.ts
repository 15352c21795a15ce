// Reads a stream message by message, on demand.

import { type Status, Code } from '../../env/index.js'
import { CallFailed } from './local-call.js'
import type { StreamReceiver } from './local-stream.js'

/** Flow control of the stream. */
interface Flow {
  pause(): void
  resume(): void
}

export class ResponseIterator<Res> implements StreamReceiver<Res> {
  #flow: Flow | undefined
  #resolve: ((message: Res | undefined) => void) | undefined
  #reject: ((failure: CallFailed) => void) | undefined

  /** Call it once, before the stream has delivered anything. */
  begin(flow: Flow): void {
    this.#flow = flow
    flow.pause()
  }

  /**
   * Returns the next message, or undefined after a successful end. Calls must not overlap.
   * @throws CallFailed
   */
  next(): Promise<Res | undefined> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      this.#flow?.resume()
    })
  }

  onMessage(message: Res): void {
    this.#flow?.pause()
    this.#resolve?.(message)
  }

  onEnd(status: Status): void {
    if (status.code === Code.ok) this.#resolve?.(undefined)
    else this.#reject?.(new CallFailed(status))
  }
}
