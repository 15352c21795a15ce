// SETTINGS of both sides (RFC 9113, 6.5).

import type { LentBytes } from '../../base/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import {
  Http2Error,
  FRAME_BYTES_MAX,
  FRAME_BYTES_MIN,
  FRAME_HEAD_BYTES,
  FrameType,
  Setting,
  WINDOW_BYTES_MAX,
  readUint32,
  writeFrameHead,
  writeUint32,
} from './protocol.ts'
import type { Sender } from './sender.ts'
import type { Http2Stream } from './stream.ts'

const UNLIMITED_STREAMS = 2 ** 32 - 1

type Pair = readonly [name: number, value: number]

/** Encodes the initial SETTINGS frame of our server. */
export const settingsFrame = (concurrentStreamsMax: number, windowBytes: number): Uint8Array =>
  frameWith(
    windowBytes,
    concurrentStreamsMax < UNLIMITED_STREAMS ? [[Setting.maxConcurrentStreams, concurrentStreamsMax]] : [],
  )

/** Encodes the initial SETTINGS frame of our client. */
export const clientSettingsFrame = (windowBytes: number): Uint8Array =>
  frameWith(windowBytes, [[Setting.enablePush, 0]])

/** Encodes a SETTINGS frame that changes only SETTINGS_INITIAL_WINDOW_SIZE. */
export const windowSettingsFrame = (windowBytes: number): Uint8Array =>
  frameOf([[Setting.initialWindowSize, windowBytes]])

const frameWith = (windowBytes: number, more: readonly Pair[]): Uint8Array =>
  frameOf([
    [Setting.initialWindowSize, windowBytes],
    [Setting.maxHeaderListSize, HTTP2_LIMITS.headerListBytes],
    ...more,
  ])

function frameOf(pairs: readonly Pair[]): Uint8Array {
  const frame = new Uint8Array(FRAME_HEAD_BYTES + 6 * pairs.length)
  writeFrameHead(frame, 0, 6 * pairs.length, FrameType.settings, 0, 0)
  for (const [i, [name, value]] of pairs.entries()) {
    frame[FRAME_HEAD_BYTES + 6 * i + 1] = name
    writeUint32(frame, FRAME_HEAD_BYTES + 6 * i + 2, value)
  }
  return frame
}

/**
 * Applies the peer's settings in order; unknown ones are ignored. Returns FLOW_CONTROL_ERROR at an impossible window,
 * and PROTOCOL_ERROR if it has skipped another invalid value, after which the connection can go on.
 */
export function applySettings(
  sender: Sender,
  streams: Iterable<Http2Stream>,
  bytes: LentBytes,
  start: number,
  end: number,
): Http2Error | undefined {
  let problem: Http2Error | undefined
  for (let pos = start; pos < end; pos += 6) {
    const name = (bytes[pos]! << 8) | bytes[pos + 1]!
    const value = readUint32(bytes, pos + 2)
    switch (name) {
      case Setting.headerTableSize:
        sender.onHeaderTableSize(value)
        break
      case Setting.enablePush:
        if (value > 1) problem = Http2Error.protocolError
        break
      case Setting.initialWindowSize:
        if (value > WINDOW_BYTES_MAX) return Http2Error.flowControlError
        sender.onInitialWindow(value, streams)
        break
      case Setting.maxFrameSize:
        if (value >= FRAME_BYTES_MIN && value <= FRAME_BYTES_MAX) sender.onMaxFrameSize(value)
        else problem = Http2Error.protocolError
        break
      default:
    }
  }
  return problem
}
