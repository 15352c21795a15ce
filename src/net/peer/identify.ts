// Finds out which member is at a peer URL, without opening a lane. It sends a handshake that every release refuses, and
// reads the member's identity from the refusal.

import { NO_MEMBER, errorText } from '../../base/index.ts'
import { quoratepeer } from '../../proto/index.ts'
import type { PeerContext, Route } from './context.ts'
import { DialedCall } from '../grpc/dialed-call.ts'
import type { DialedChannel } from '../grpc/dialed-channel.ts'
import { helloFrame } from './frames.ts'
import { Lane } from './handshake.ts'
import { CONTROL_LANE } from './lane.ts'

/** The member's response, or the reason why there is none. */
type Identity = quoratepeer.HelloAck | string

/** Returns the error text for a gRPC call that a proxy seems to have dropped (`DialedCall.isUncarried`). */
export const grpcNotForwardedText = (reason: string): string =>
  `the URL accepts HTTP/2, but gRPC reaches no member (${reason})`

/** Tries gRPC, and then the tunnel if a proxy may be in the way. Never rejects. */
export async function identify(context: PeerContext, url: string): Promise<Identity> {
  const route = { url, isDetour: false }
  const { identity, isUncarried } = await identifyPeerOnRoute(context, route)
  if (typeof identity !== 'string' || !isUncarried) return identity
  return (await identifyPeerOnRoute(context, { ...route, tunnelCause: grpcNotForwardedText(identity) })).identity
}

/** Asks once for the identity of the member on `route`. Never rejects. */
export function identifyPeerOnRoute(
  context: PeerContext,
  route: Route,
): Promise<{ identity: Identity; isUncarried: boolean }> {
  const { clock, dialTimeoutMs } = context.options
  const { signal } = context.closed
  return new Promise((resolve) => {
    let channel: DialedChannel
    try {
      signal.throwIfAborted()
      channel = context.dial(route)
    } catch (error) {
      return resolve({ identity: errorText(error), isUncarried: false })
    }
    const settle = (identity: Identity): void => {
      timer.cancel()
      signal.removeEventListener('abort', giveUp)
      call.cancel()
      channel.cut()
      resolve({ identity, isUncarried: call.isUncarried })
    }
    const giveUp = (): void => settle(`dial ${route.url}: i/o timeout`)
    let timer = clock.after(dialTimeoutMs, () => {
      // Wait longer once connected: on a busy machine the connection is accepted at once, but the member responds late.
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
