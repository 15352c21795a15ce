// Snapshots between the members of one process.

import t from 'tap'
import { memberId } from '../../base/index.ts'
import type { PeerReceiver } from '../../env/index.ts'
import { quickClock } from '#support/env.ts'
import { messageOf, raftpb } from '../../proto/index.ts'
import { InProcessNetwork } from './in-process-network.ts'

const [FROM, TO] = [memberId(1n), memberId(2n)]

/** Sends three chunks. `steps` lists what the receiver has seen, and the end of the source. */
function transfer(onChunk: (network: InProcessNetwork, stop: AbortController) => void = () => undefined) {
  const network = new InProcessNetwork(quickClock(), () => undefined)
  const stop = new AbortController()
  const steps: string[] = []
  const beginSnapshot: PeerReceiver<raftpb.Message>['beginSnapshot'] = async () => ({
    write: async (chunk) => {
      steps.push(`chunk ${chunk[0]}`)
      onChunk(network, stop)
    },
    finish: async () => void steps.push('finish'),
    abort: async () => void steps.push('abort'),
  })
  const [sender, receiver] = [network.connect(FROM), network.connect(TO)]
  for (const end of [sender, receiver]) end.open({ beginSnapshot } as PeerReceiver<raftpb.Message>)
  const left = [1, 2, 3]
  const chunks: AsyncIterableIterator<Uint8Array> = {
    [Symbol.asyncIterator]: () => chunks,
    next: async () => (left.length > 0 ? { value: Uint8Array.of(left.shift()!) } : { done: true, value: undefined }),
    return: async () => {
      steps.push('source closed')
      return { done: true, value: undefined }
    },
  }
  const send = () => sender.sendSnapshot(messageOf(raftpb.Message, { from: FROM, to: TO }), chunks, stop.signal)
  return { network, steps, send }
}

t.test('delivers all chunks in order, and then finishes', async (t) => {
  const { send, steps } = transfer()
  t.same([await send(), steps], [true, ['chunk 1', 'chunk 2', 'chunk 3', 'finish']])
})

t.test('closes the source when the receiver cannot be reached', async (t) => {
  const { network, send, steps } = transfer()
  network.isolate(TO)
  t.same([await send(), steps], [false, ['source closed']])
})

t.test('ends both sides when the link is cut, the sender stops, or the receiver fails', async (t) => {
  for (const { send, steps } of [
    transfer((network) => network.isolate(FROM)),
    transfer((_, stop) => stop.abort()),
    transfer(() => {
      throw new Error('no space')
    }),
  ]) {
    t.same([await send(), steps], [false, ['chunk 1', 'source closed', 'abort']])
  }
})
