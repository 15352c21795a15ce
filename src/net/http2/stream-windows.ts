// The windows that we give to the streams of a connection.
//
// A stream begins with the first window, which SETTINGS announce. Its credit then keeps the window at
// `streamWindowBytes`, unless its reader holds it or widens it. The first window can be raised for a while. A change
// also moves the windows of open streams (RFC 9113, 6.9.2), and their `owedBytes` make up for that.

import type { ControlFrames } from './control-frames.js'
import { HTTP2_LIMITS } from './limits.js'
import { windowSettingsFrame } from './settings.js'
import type { Http2Stream } from './stream.js'

export class StreamWindows {
  readonly #control: ControlFrames
  readonly #streams: Iterable<Http2Stream>
  /** The first window while it is not raised. */
  readonly #usualBytes: number
  #firstBytes: number
  /** Our SETTINGS that the client has not acknowledged, beginning with those of the preface. */
  #unacknowledged = 1
  #onLowered: (() => void) | undefined

  constructor(control: ControlFrames, streams: Iterable<Http2Stream>, firstBytes: number) {
    this.#control = control
    this.#streams = streams
    this.#usualBytes = this.#firstBytes = firstBytes
  }

  open(stream: Http2Stream): void {
    stream.receiveWindow = this.#firstBytes
    stream.owedBytes = Math.max(this.#usualBytes, HTTP2_LIMITS.streamWindowBytes) - this.#firstBytes
  }

  giveCredit(stream: Http2Stream): void {
    if (stream.isEndedByPeer || stream.owedBytes < HTTP2_LIMITS.streamWindowBytes / 4) return
    this.#control.windowUpdate(stream.id, stream.owedBytes)
    stream.receiveWindow += stream.owedBytes
    stream.owedBytes = 0
  }

  /** Raises the first window. Not to be called between `lower` and its callback. */
  raise(sizeBytes: number): void {
    this.#announce(sizeBytes)
    this.#move(sizeBytes)
  }

  /**
   * Takes back `raise`. The client may use the raised window until it has read this, so it applies here until the
   * acknowledgement, when `onLowered` is called.
   */
  lower(onLowered: () => void): void {
    this.#announce(this.#usualBytes)
    this.#onLowered = onLowered
  }

  onSettingsAck(): void {
    if (this.#unacknowledged === 0 || --this.#unacknowledged > 0) return
    const onLowered = this.#onLowered
    if (onLowered === undefined) return
    this.#onLowered = undefined
    this.#move(this.#usualBytes)
    onLowered()
  }

  #announce(sizeBytes: number): void {
    this.#unacknowledged++
    this.#control.raw(windowSettingsFrame(sizeBytes))
  }

  #move(firstBytes: number): void {
    const change = firstBytes - this.#firstBytes
    this.#firstBytes = firstBytes
    for (const stream of this.#streams) {
      stream.receiveWindow += change
      stream.owedBytes -= change
      // Credit usually follows DATA, which a stream without a window cannot send.
      if (stream.receiveWindow <= 0 && !stream.isHeld) this.giveCredit(stream)
    }
  }
}
