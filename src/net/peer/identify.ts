// Identifies the member at a peer URL, without opening a lane: every release refuses the handshake with its identity.

import { NO_MEMBER, errorText } from '../../base/index.js'
import { quoratepeer } from '../../proto/index.js'
import type { PeerContext } from './context.js'
import { DialedCall } from './dialed-call.js'
import type { DialedChannel } from './dialed-channel.js'
import { helloFrame } from './frames.js'
import { Lane } from './handshake.js'
import { CONTROL_LANE } from './lane.js'

/** Resolves with the response, or with the reason why there is none. Never rejects. */
export function identify(context: PeerContext, url: string): Promise<quoratepeer.HelloAck | string> {
  const { clock, dialTimeoutMs } = context.options
  const { signal } = context.closed
  const route = { url, isDetour: false }
  return new Promise((resolve) => {
    let channel: DialedChannel
    try {
      signal.throwIfAborted()
      channel = context.dial(route)
    } catch (error) {
      return resolve(errorText(error))
    }
    const settle = (response: quoratepeer.HelloAck | string): void => {
      timer.cancel()
      signal.removeEventListener('abort', giveUp)
      call.cancel()
      channel.cut()
      resolve(response)
    }
    const giveUp = (): void => settle(`dial ${url}: i/o timeout`)
    let timer = clock.after(dialTimeoutMs, () => {
      // A member on a busy machine takes the connection at once, and responds late.
      if (channel.isConnected) timer = clock.after(context.readTimeoutMs, giveUp)
      else giveUp()
    })
    signal.addEventListener('abort', giveUp)
    const call = new DialedCall(channel, CONTROL_LANE.path, quoratepeer.LaneReplyCodec, {
      onReply: ({ ack }) => settle(ack ?? 'bad response'),
      onWritable: () => undefined,
      onEnd: (reason) => settle(reason),
    })
    call.write(helloFrame(context.hello(Lane.LANE_PROBE, NO_MEMBER, route)))
  })
}
