// A TCP relay between a client and a server, which shows what the client's library hides: a second connection, and the
// errors of HTTP/2 that the server sends. It can delay bytes, but never changes or reorders them.
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { Flag, FrameType, Http2Error } from '#src/net/http2/protocol.ts'

const PREFACE_BYTES = 24
const HEAD_BYTES = 9
/** Codes with which a server ends a call that it has answered, or whose deadline has passed. */
const BLAMELESS: readonly number[] = [Http2Error.noError, Http2Error.cancel]
const nameOf = (code: number): string => Object.entries(Http2Error).find(([, each]) => each === code)?.[0] ?? `${code}`

interface Frame {
  readonly type: number
  readonly flags: number
  readonly id: number
  readonly body: Buffer
  /** Position of the frame in the chunk that completes it; 0 if it begins in an earlier one. */
  readonly start: number
}

/** Returns a function that takes the next chunk of one direction, and returns the frames that it completes. */
function frameParser(skippedBytes: number): (chunk: Buffer) => Frame[] {
  let input = Buffer.alloc(0)
  let pos = skippedBytes
  return (chunk) => {
    const frames: Frame[] = []
    input = Buffer.concat([input, chunk])
    while (pos + HEAD_BYTES <= input.length) {
      const end = pos + HEAD_BYTES + input.readUIntBE(pos, 3)
      if (end > input.length) break
      const [type, flags, id] = [input[pos + 3]!, input[pos + 4]!, input.readUInt32BE(pos + 5)]
      const start = Math.max(0, chunk.length - (input.length - pos))
      frames.push({ type, flags, id, body: input.subarray(pos + HEAD_BYTES, end), start })
      input = input.subarray(end)
      pos = 0
    }
    return frames
  }
}

const endsStream = ({ type, flags }: Frame): boolean =>
  (type === FrameType.data || type === FrameType.headers) && (flags & Flag.endStream) !== 0

export class Relay {
  /** The server's GOAWAY and RST_STREAM frames that blame the client. Equal ones are listed once. */
  readonly errors = new Set<string>()
  /** Number of the client's RST_STREAM frames for streams that it has not opened. */
  unsentResets = 0
  /** Number of calls that the server has ended with a status. */
  endedCalls = 0
  #holdsEnds = false
  /** The socket to the server, while `holdEnds` holds bytes in it. */
  #heldServer: Socket | undefined
  readonly #server = createServer({ noDelay: true })
  readonly #clients: Socket[] = []

  static async open(port: number): Promise<Relay> {
    const relay = new Relay()
    relay.#server.on('connection', (near) => relay.#join(near, connect({ port, host: '127.0.0.1', noDelay: true })))
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    return relay
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Number of connections so far, including closed ones. */
  get connections(): number {
    return this.#clients.length
  }

  get isConnected(): boolean {
    return this.#clients.some((socket) => !socket.destroyed)
  }

  /** Bytes of the server that wait for `release`. */
  get heldBytes(): number {
    return this.#clients[0]!.writableLength
  }

  /** Holds back the server's bytes on the first connection, so that its calls stay in flight. */
  hold(): void {
    this.#clients[0]!.cork()
  }

  /** Holds back the client's bytes, from the next frame on that carries nothing but END_STREAM. */
  holdEnds(): void {
    this.#holdsEnds = true
  }

  get isHoldingEnds(): boolean {
    return this.#heldServer !== undefined
  }

  release(): void {
    this.#clients[0]!.uncork()
    this.#heldServer?.uncork()
    this.#heldServer = undefined
    this.#holdsEnds = false
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#clients) socket.destroy()
  }

  #join(near: Socket, far: Socket): void {
    this.#clients.push(near)
    // A failed socket closes, and that ends the other one.
    near.on('error', () => undefined).on('close', () => far.destroy())
    far.on('error', () => undefined).on('close', () => near.end())

    const [fromClient, fromServer] = [frameParser(PREFACE_BYTES), frameParser(0)]
    let lastOpenedId = 0
    near.on('data', (chunk: Buffer) => {
      const frames = fromClient(chunk)
      for (const { type, id } of frames) {
        if (type === FrameType.headers) lastOpenedId = Math.max(lastOpenedId, id)
        if (type === FrameType.rstStream && id > lastOpenedId) this.unsentResets++
      }
      const end = frames.find((frame) => endsStream(frame) && frame.body.length === 0)
      if (end !== undefined && this.#holdsEnds && !this.isHoldingEnds) {
        far.write(chunk.subarray(0, end.start))
        far.cork()
        this.#heldServer = far
        chunk = chunk.subarray(end.start)
      }
      far.write(chunk)
    })
    far.on('data', (chunk: Buffer) => {
      for (const frame of fromServer(chunk)) this.#onServerFrame(frame)
      near.write(chunk)
    })
  }

  #onServerFrame(frame: Frame): void {
    const { type, body } = frame
    if (endsStream(frame)) this.endedCalls++
    if (type === FrameType.goAway && body.readUInt32BE(4) !== Http2Error.noError)
      this.errors.add(`GOAWAY ${nameOf(body.readUInt32BE(4))}: ${body.subarray(8)}`)
    if (type === FrameType.rstStream && !BLAMELESS.includes(body.readUInt32BE(0)))
      this.errors.add(`RST_STREAM ${nameOf(body.readUInt32BE(0))}`)
  }
}
