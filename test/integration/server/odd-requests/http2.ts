// Plays an HTTP/2 connection in raw frames, because node:http2 refuses to send odd fields.
import { HpackDecoder } from '#src/net/hpack/index.ts'
import { HTTP2_PREFACE } from '#src/net/sniff.ts'
import type { SeededRandom } from '#support/base.ts'
import { frame, setting, uint32 } from '#support/net/http2.ts'
import { bytesOf, varint } from './bodies.ts'
import { type OddRequest, disturbFields, drawRequest, partsOf } from './requests.ts'
import type { Field, Routes } from './routes.ts'
import { type Wire, shown } from './wire.ts'

const [DATA, HEADERS, RST_STREAM, SETTINGS, GOAWAY, WINDOW_UPDATE, CONTINUATION] = [0, 1, 3, 4, 7, 8, 9]
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4]
const [INITIAL_WINDOW_SIZE, CANCEL] = [4, 8]
const [HEAD_BYTES, FRAME_BYTES, WINDOW_BYTES] = [9, 16_384, 2 ** 30]
const OPENING = Buffer.concat([
  HTTP2_PREFACE,
  frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, WINDOW_BYTES)),
  frame(WINDOW_UPDATE, 0, 0, uint32(WINDOW_BYTES)),
])

const hpackString = (text: string): Buffer[] => [
  Buffer.from(text.length < 127 ? [text.length] : [127, ...varint(BigInt(text.length - 127))]),
  bytesOf(text),
]

const framePayloads = (bytes: Buffer): Buffer[] =>
  bytes.length <= FRAME_BYTES
    ? [bytes]
    : [bytes.subarray(0, FRAME_BYTES), ...framePayloads(bytes.subarray(FRAME_BYTES))]

function sendFields(wire: Wire, id: number, fields: readonly Field[], isEnd: boolean): void {
  const block = Buffer.concat(fields.flatMap((field) => [Buffer.of(0), ...field.flatMap(hpackString)]))
  const frames = framePayloads(block).map((payload, i, { length }) => {
    const flags = (i === length - 1 ? END_HEADERS : 0) | (i === 0 && isEnd ? END_STREAM : 0)
    return frame(i === 0 ? HEADERS : CONTINUATION, flags, id, payload)
  })
  wire.send(Buffer.concat(frames), `HEADERS ${id}${isEnd ? ' end' : ''} ${shown(fields)}`)
}

/** Returns whether the request is complete. */
function send(random: SeededRandom, wire: Wire, id: number, request: OddRequest): boolean {
  const { method, target, authority, body, trailers } = request
  const pseudo: Field[] = [
    [':method', method],
    [':scheme', random.pick(['http', 'https'])],
    [':path', target],
    [':authority', authority],
  ]
  if (random.chance(5)) disturbFields(random, pseudo)
  if (random.chance(2)) pseudo.push([random.pick([':protocol', ':status']), 'websocket'])
  // CONNECT has a form of its own (RFC 9113, 8.5).
  if (method === 'CONNECT' && random.chance(50)) pseudo.splice(1, 2)
  const fields = [...pseudo, ...request.fields]
  if (random.chance(40))
    fields.push(['content-length', String(body.length + (random.chance(90) ? 0 : random.pick([-1, 1])))])
  const isComplete = random.chance(90)
  const parts = body.length === 0 && random.chance(70) ? [] : partsOf(random, body).flatMap(framePayloads)
  const endsAt = isComplete && trailers.length === 0 ? parts.length : -1
  sendFields(wire, id, fields, endsAt === 0)
  for (const [i, part] of parts.entries()) {
    const isEnd = endsAt === i + 1
    wire.send(frame(DATA, isEnd ? END_STREAM : 0, id, part), `DATA ${id}${isEnd ? ' end' : ''} ${shown(part)}`)
  }
  if (trailers.length > 0) sendFields(wire, id, trailers, isComplete)
  return isComplete
}

/** Reads the server's frames as they arrive. */
class Responses {
  /** Kind of response by stream. */
  readonly kinds = new Map<number, string>()
  readonly #wire: Wire
  readonly #decoder = new HpackDecoder(4096, 1 << 20)
  readonly #ended = new Set<number>()
  #block: Buffer[] = []
  #pos = 0
  #lastId = Infinity

  constructor(wire: Wire) {
    this.#wire = wire
  }

  haveEnded(ids: readonly number[]): boolean {
    const bytes = this.#wire.received
    while (bytes.length - this.#pos >= HEAD_BYTES) {
      const pos = this.#pos
      const end = pos + HEAD_BYTES + bytes.readUIntBE(pos, 3)
      if (end > bytes.length) break
      this.#pos = end
      this.#onFrame(
        bytes[pos + 3]!,
        bytes[pos + 4]!,
        bytes.readUInt32BE(pos + 5),
        bytes.subarray(pos + HEAD_BYTES, end),
      )
    }
    return ids.every((id) => this.#ended.has(id) || id > this.#lastId)
  }

  #onFrame(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === SETTINGS && flags !== ACK) this.#wire.send(frame(SETTINGS, ACK, 0), 'SETTINGS ack')
    if (type === GOAWAY) this.#lastId = payload.readUInt32BE(4) === 0 ? payload.readUInt32BE(0) : 0
    if (type === RST_STREAM || (type <= HEADERS && (flags & END_STREAM) !== 0)) this.#ended.add(id)
    if (type !== HEADERS && type !== CONTINUATION) return
    this.#block.push(payload)
    if ((flags & END_HEADERS) === 0) return
    const block = Buffer.concat(this.#block.splice(0))
    const fields = new Map(this.#decoder.decode(block, 0, block.length).map(({ name, value }) => [name, value]))
    if (fields.has('grpc-status')) this.kinds.set(id, `gRPC ${fields.get('grpc-status')}`)
    else if (fields.get('content-type') !== 'application/grpc') this.kinds.set(id, `HTTP/2 ${fields.get(':status')}`)
  }
}

/** Returns the kinds of response that it waited for. */
export async function playHttp2(random: SeededRandom, wire: Wire, routes: Routes, host: string): Promise<string[]> {
  wire.send(OPENING, 'preface')
  const owed: number[] = []
  const unowed: number[] = []
  for (let id = 1, left = random.pick([1, 2, 4, 6]); left > 0; id += 2, left--) {
    const route = random.pick(random.pick([routes.pages, routes.grpc, routes.json].filter(({ length }) => length > 0)))
    const isComplete = send(random, wire, id, drawRequest(random, route, host))
    if (random.chance(5)) wire.send(frame(RST_STREAM, 0, id, uint32(CANCEL)), `RST_STREAM ${id}`)
    else (isComplete && route.mayWait !== true ? owed : unowed).push(id)
  }
  const responses = new Responses(wire)
  for (const id of owed) await wire.until(`the end of stream ${id}`, () => responses.haveEnded([id]))
  if (!responses.haveEnded(unowed)) await wire.glance()
  for (const id of unowed)
    if (random.chance(50)) wire.send(frame(RST_STREAM, 0, id, uint32(CANCEL)), `RST_STREAM ${id}`)
  return owed.flatMap((id) => responses.kinds.get(id) ?? [])
}
