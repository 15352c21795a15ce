// The receive windows of a connection's streams.
//
// A stream begins with the initial window (`firstBytes`) that our SETTINGS announce. WINDOW_UPDATEs then keep it at
// `streamWindowBytes`, unless the reader calls `hold` or `widen`. The initial window can be raised for a while. That
// also changes the windows of open streams (RFC 9113, 6.9.2), so their `owedBytes` are adjusted by the opposite amount.

import type { ControlFrames } from './control-frames.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { windowSettingsFrame } from './settings.ts'
import type { Http2Stream } from './stream.ts'

export class StreamWindows {
  readonly #control: ControlFrames
  readonly #streams: Iterable<Http2Stream>
  /** The initial window when it is not raised. */
  readonly #usualBytes: number
  #firstBytes: number
  /**
   * Number of our SETTINGS frames that the client has not acknowledged. The first is sent when the connection opens.
   */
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

  /** Raises the initial window. Must not be called between `lower` and its callback. */
  raise(sizeBytes: number): void {
    this.#announce(sizeBytes)
    this.#move(sizeBytes)
  }

  /**
   * Undoes `raise`. The client may use the raised window until it reads our SETTINGS, so the smaller window is enforced
   * only from its acknowledgement on. `onLowered` is called then.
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
      // Credit is normally sent when DATA arrives. A stream that is left without a window would wait for it forever.
      if (stream.receiveWindow <= 0 && !stream.isHeld) this.giveCredit(stream)
    }
  }
}
