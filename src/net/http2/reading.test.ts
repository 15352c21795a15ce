import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import t from 'tap'
import { type Clock, REQUEST_BUDGET_MS } from '../../env/index.ts'
import { HTTP2_PREFACE } from '../sniff.ts'
import { realClock } from '#support/net.ts'
import { Http2Connection } from './connection.ts'
import { IoBatcher } from './output.ts'
import type { Http2Stream } from './stream.ts'
import { frame, POST, SETTINGS } from '#support/net/http2.ts'

/** A clock on which reading a chunk takes `chunkMs`, and whose turns end on demand. */
const setup = (chunkMs: number) => {
  let nowMs = 1000
  const soon: (() => void)[] = []
  const clock: Clock = { ...realClock, monotonicMs: () => nowMs, soon: (callback) => void soon.push(callback) }
  const batcher = new IoBatcher(clock)
  const read: string[] = []
  const add = (name: string): void => {
    const loan = Buffer.from(name)
    batcher.read(
      {
        readChunk: (chunk) => {
          read.push(Buffer.from(chunk).toString())
          nowMs += chunkMs
        },
      },
      loan,
    )
    loan.fill(0)
  }
  const endTurn = (): void => {
    for (const callback of soon.splice(0)) callback()
  }
  const sleep = (ms: number): void => void (nowMs += ms)
  return { add, read, endTurn, sleep, soon }
}

t.test('a turn reads within its budget, and the next ones continue in order of arrival', async (t) => {
  const { add, read, endTurn, soon } = setup(REQUEST_BUDGET_MS / 2)
  for (const name of ['a', 'b', 'c', 'd', 'e']) add(name)
  t.same(read, ['a', 'b'])
  t.equal(soon.length, 1)
  endTurn()
  t.same(read, ['a', 'b', 'c', 'd'])
  add('f')
  t.equal(read.length, 4, 'what comes meanwhile is behind what waits')
  endTurn()
  t.same(read, ['a', 'b', 'c', 'd', 'e', 'f'])
  t.equal(soon.length, 0)
})

t.test('chunks that wait keep their bytes, also beyond the memory that is reused for them', async (t) => {
  const { add, read, endTurn, soon } = setup(REQUEST_BUDGET_MS)
  for (const letters of ['abcdefghijkl', 'mnopqrstuvwx']) {
    const chunks = [...letters].map((letter) => letter.repeat(60_000))
    for (const chunk of chunks) add(chunk)
    while (soon.length > 0) endTurn()
    t.ok(read.splice(0).join() === chunks.join())
  }
})

t.test('a chunk that arrives while others wait does not overwrite them', async (t) => {
  const { add, read, endTurn, soon } = setup(REQUEST_BUDGET_MS)
  for (const name of ['a', 'b', 'c', 'd']) add(name)
  endTurn()
  add('later')
  while (soon.length > 0) endTurn()
  t.same(read, ['a', 'b', 'c', 'd', 'later'])
})

t.test('reads single chunks at once', async (t) => {
  const { add, read, sleep, endTurn } = setup(REQUEST_BUDGET_MS / 2)
  for (let i = 1; i < 20; i++) {
    add(String(i))
    t.equal(read.length, i)
    endTurn()
    sleep(2)
  }
})

t.test('a slow chunk delays the others by one turn', async (t) => {
  const { add, read, endTurn } = setup(100)
  for (const name of ['a', 'b', 'c']) add(name)
  t.same(read, ['a'])
  endTurn()
  t.same(read, ['a', 'b'])
  endTurn()
  t.same(read, ['a', 'b', 'c'])
})

/** A socket that delivers bytes on demand. */
class ToldSocket extends Duplex {
  readonly remoteAddress = '127.0.0.1'
  readonly remotePort = 1
  override _read(): void {}
  override _write(_chunk: Buffer, _encoding: string, done: () => void): void {
    done()
  }
}

t.test('pauses a socket at the unread-bytes limit', async (t) => {
  const soon: (() => void)[] = []
  let nowMs = 0
  const clock: Clock = { ...realClock, monotonicMs: () => nowMs, soon: (callback) => void soon.push(callback) }
  const socket = new ToldSocket()
  const received: number[] = []
  const connection = new Http2Connection({
    socket: socket as unknown as Socket,
    clock,
    batcher: new IoBatcher(clock),
    owner: {
      onRequest: (stream: Http2Stream) => {
        stream.reader = {
          onData: (_bytes, start, end) => {
            received.push(end - start)
            nowMs += REQUEST_BUDGET_MS // one chunk per turn
          },
          onEnd: () => undefined,
          onReset: () => undefined,
          onTaken: () => undefined,
        }
      },
      onPing: () => undefined,
      onClosed: () => undefined,
    },
    concurrentStreamsMax: 10,
  })
  connection.open()
  const push = async (chunk: Buffer): Promise<void> => {
    socket.push(chunk)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await push(Buffer.concat([HTTP2_PREFACE, SETTINGS, frame(1, 4, 1, POST)]))
  const piece = Buffer.concat(Array.from({ length: 4 }, () => frame(0, 0, 1, Buffer.alloc(16_000))))
  let pieces = 0
  for (; !socket.isPaused() && pieces < 100; pieces++) await push(piece)
  t.ok(pieces >= 4 && pieces <= 6, `paused after ${pieces} pieces of 64 KB`)
  const heard = received.length
  let turns = 0
  for (; socket.isPaused() && turns < 100; turns++) for (const callback of soon.splice(0)) callback()
  t.ok(turns >= 2 && turns < pieces, `resumed after ${turns} turns`)
  while (soon.length > 0) for (const callback of soon.splice(0)) callback()
  t.equal(received.length, 4 * pieces, 'nothing is lost')
  t.ok(heard < received.length)
  await push(piece)
  await push(piece)
  const before = received.length
  socket.destroy()
  await new Promise((resolve) => setImmediate(resolve))
  while (soon.length > 0) for (const callback of soon.splice(0)) callback()
  t.equal(received.length, before, 'what waits is forgotten with its connection')
})
