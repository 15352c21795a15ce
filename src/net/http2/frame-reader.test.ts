import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { frame } from '#support/net/http2.ts'
import { PARTIAL_FRAME_FLAG, FrameReader } from './frame-reader.ts'
import { Flag, FrameType } from './protocol.ts'

const FRAME_BYTES = 40

t.test('frames that are cut anywhere arrive unchanged, and full DATA frames are never copied', async (t) => {
  for (const seed of seedsToRun(50)) {
    const { below, pick, bytes: bytesOf } = seededRandom(seed)
    const sent = Array.from({ length: 30 }, (_, id) => ({
      type: pick([FrameType.data, FrameType.data, FrameType.headers]),
      flags: pick([0, Flag.endStream, Flag.padded]),
      id,
      payload: bytesOf(pick([0, below(FRAME_BYTES), FRAME_BYTES])),
    }))
    const input = Buffer.concat(sent.map(({ type, flags, id, payload }) => frame(type, flags, id, payload)))
    const stoppingId = below(2 * sent.length)
    const got: { type: number; flags: number; id: number; payload: Buffer }[] = []
    const faults: string[] = []
    let isStopped = false
    const onFrame = (type: number, flags: number, id: number, bytes: Buffer, start: number, end: number): boolean => {
      const mayBeCut =
        type === FrameType.data && sent[id]!.flags !== Flag.padded && sent[id]!.payload.length === FRAME_BYTES
      const before = got[id]
      if (isStopped) faults.push(`${id} follows the stop`)
      if (mayBeCut && (bytes.buffer !== input.buffer || start === end)) faults.push(`${id} is copied or empty`)
      if (before !== undefined && (!mayBeCut || before.flags !== PARTIAL_FRAME_FLAG))
        faults.push(`${id} has a further piece`)
      isStopped = id === stoppingId
      const payload = Buffer.concat([before?.payload ?? Buffer.of(), bytes.subarray(start, end)])
      if (!isStopped) got[id] = { type, flags, id, payload }
      return !isStopped
    }
    const reader = new FrameReader({ onFrame, onOversizeFrame: () => void faults.push('oversize') }, FRAME_BYTES)
    const stepMax = pick([2, 30, 200])
    for (let pos = 0; pos < input.length;) reader.read(input.subarray(pos, (pos += 1 + below(stepMax))), 0)
    t.strictSame({ got, faults }, { got: sent.slice(0, stoppingId), faults: [] }, `seed ${seed}`)
  }
})
