import type { Socket } from 'node:net'
import t from 'tap'
import { realClock } from '#support/net.ts'
import { HTTP2_LIMITS } from './limits.ts'
import { Output, IoBatcher } from './output.ts'
import { Sender } from './sender.ts'
import { type Body, Http2Stream } from './stream.ts'

const WINDOW = 2 ** 30
const PIECE = new Uint8Array(8000)

function open(write: (bytes: Uint8Array) => unknown): { output: Output; sender: Sender; stream: Http2Stream } {
  const socket = { writableLength: 0, write }
  const nothing = (): undefined => undefined
  const output = new Output(socket as unknown as Socket, new IoBatcher(realClock), realClock, nothing)
  const sender = new Sender(output, { onQueued: nothing, onStreamEnded: nothing })
  sender.onConnectionCredit(WINDOW)
  const owner = {
    peer: '',
    commonName: undefined,
    writeHeaders: nothing,
    writeBody: nothing,
    endStream: nothing,
    resetStream: nothing,
    giveCredit: nothing,
  }
  const stream = new Http2Stream(1, owner, WINDOW, -1, true)
  return { output, sender, stream }
}

t.test('limits the output per turn even if the socket takes everything at once', async (t) => {
  let takenBytes = 0
  const { output, sender, stream } = open((bytes) => (takenBytes += bytes.length))
  const total = 1000 * PIECE.length
  for (let i = 0; i < 1000; i++) sender.writeBody(stream, new Uint8Array(0), PIECE)
  t.ok(takenBytes <= HTTP2_LIMITS.turnBytes, `${takenBytes} bytes went out at once`)
  t.ok(sender.queuedBytes >= total - HTTP2_LIMITS.turnBytes - PIECE.length)
  for (let i = 0; i < total && sender.queuedBytes > 0; i++) {
    sender.endTurn()
    sender.pump()
    output.flush()
  }
  t.ok(takenBytes > total, 'all of it goes out in the end')
  sender.endTurn()
  const before = takenBytes
  sender.writeBody(stream, new Uint8Array(0), PIECE)
  output.flush()
  t.ok(takenBytes > before + PIECE.length, 'and the next turn begins anew')
})

t.test('a body in pieces has the frames of the whole, written at once or queued', async (t) => {
  const framesOf = (body: Body): Buffer => {
    const written: Buffer[] = []
    const { output, sender, stream } = open((bytes) => written.push(Buffer.from(bytes)))
    sender.writeBody(stream, Uint8Array.of(1, 2), body)
    do output.flush()
    while (sender.pump())
    return Buffer.concat(written)
  }
  for (const sizeBytes of [1, 2000, 16_384, 100_000]) {
    const pieces = [3, sizeBytes, 0, 40, sizeBytes, 0].map((length, i) => Buffer.alloc(length, `piece ${i}`))
    const frames = framesOf(pieces)
    t.ok(frames.length > 2 * sizeBytes && frames.equals(framesOf(Buffer.concat(pieces))), `${sizeBytes} bytes`)
  }
})
