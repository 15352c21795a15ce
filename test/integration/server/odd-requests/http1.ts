// Plays HTTP/1.1 and websocket connections. Each function returns the kinds of response that it waited for.
import type { SeededRandom } from '#support/base.ts'
import { bytesOf, oddBody, times } from './bodies.ts'
import { type OddRequest, drawRequest, partsOf } from './requests.ts'
import type { Field, Route, Routes } from './routes.ts'
import type { Wire } from './wire.ts'

const VERSIONS = ['HTTP/1.0', 'HTTP/1.0', 'HTTP/1.9', 'HTTP/2.0', 'HTTP/0.9', 'http/1.1']
const HEAD_END = '\r\n\r\n'
const LAST_CHUNKS = ['000;a\r\n', '0\n', '0\r\nx\r\n', '-1\r\n', 'x\r\n', `${'f'.repeat(17)}\r\n`]
const HANDSHAKE: readonly Field[] = [
  ['connection', 'Upgrade'],
  ['upgrade', 'websocket'],
  ['sec-websocket-version', '13'],
  ['sec-websocket-key', 'AAAAAAAAAAAAAAAAAAAAAA=='],
]
/** The server closes the connection after this request, and so only after it has responded to all before it. */
const LAST_REQUEST = bytesOf('GET /last HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')
const [CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG, FINAL] = [0, 1, 2, 8, 9, 10, 0x80]
const NORMAL_CLOSURE = Buffer.of(0x03, 0xe8)

const linesOf = (fields: readonly Field[], end: string): string =>
  fields.map(([name, value]) => `${name}: ${value}${end}`).join('') + end

/** Returns false if the server may rightly wait for more of the request. */
function send(random: SeededRandom, wire: Wire, request: OddRequest): boolean {
  const { method, target, authority, fields, body, trailers } = request
  const version = random.chance(92) ? 'HTTP/1.1' : random.pick(VERSIONS)
  const end = random.chance(95) ? '\r\n' : '\n'
  const isChunked = trailers.length > 0 || random.chance(body.length > 0 ? 30 : 5)
  const framing: Field[] = isChunked ? [['transfer-encoding', 'chunked']] : []
  if (isChunked ? random.chance(5) : body.length > 0 || random.chance(20))
    framing.push(['content-length', String(body.length)])
  const head = `${method} ${target} ${version}${end}${linesOf([['host', authority], ...fields, ...framing], end)}`
  const chunk = (part: Buffer): Buffer[] => {
    const extension = random.chance(90) ? '' : random.pick([';a=b', ';a="', ' ', `;${'x'.repeat(5000)}`])
    return part.length === 0 ? [] : [bytesOf(`${part.length.toString(16)}${extension}\r\n`), part, bytesOf('\r\n')]
  }
  // The handler has begun its work by the time that the server sees a bad end of the body.
  const lastChunk = random.chance(80) ? '0\r\n' : random.pick(LAST_CHUNKS)
  const rest = isChunked
    ? [...partsOf(random, body).flatMap(chunk), bytesOf(`${lastChunk}${linesOf(trailers, '\r\n')}`)]
    : [body]
  const bytes = Buffer.concat([bytesOf(head), ...rest])
  const isCut = random.chance(4)
  for (const part of partsOf(random, isCut ? bytes.subarray(0, random.below(bytes.length)) : bytes))
    if (part.length > 0) wire.send(part)
  return !isCut && !fields.some(([name]) => /^(content-length|transfer-encoding)/.test(name))
}

const statusesIn = ({ received }: Wire): string[] =>
  [...received.toString('latin1').matchAll(/HTTP\/1\.[01] (\d{3}) /g)].map(([, status]) => `HTTP/1.1 ${status}`)

const drawRoute = (random: SeededRandom, { pages, json, grpc }: Routes, jsonPercent: number): Route =>
  random.pick(random.chance(3) ? grpc : json.length > 0 && random.chance(jsonPercent) ? json : pages)

export async function playHttp1(random: SeededRandom, wire: Wire, routes: Routes, host: string): Promise<string[]> {
  const pipeline = times(random.pick([1, 1, 2, 4]), () => drawRoute(random, routes, 50))
  let isComplete = true
  let mayUpgrade = false
  for (const route of pipeline) {
    const request = drawRequest(random, route, host)
    if (random.chance(5)) request.fields.push(...HANDSHAKE)
    mayUpgrade ||= request.fields.some(([name]) => name === 'upgrade')
    isComplete = send(random, wire, request) && isComplete
  }
  if (pipeline.some(({ mayWait }) => mayWait) || random.chance(10)) {
    await wire.glance()
    return []
  }
  // A websocket would take the last request for the beginning of a frame.
  const staysOpen = isComplete && !mayUpgrade && random.chance(90)
  if (staysOpen) wire.send(LAST_REQUEST)
  else wire.halfClose()
  await wire.until('the end of the connection')
  return staysOpen ? statusesIn(wire) : []
}

/** Encodes a frame, masked with zeros. */
function websocketFrame(first: number, payload: Buffer, isMasked = true): Buffer {
  const { length } = payload
  const long = Buffer.alloc(8)
  long.writeUInt32BE(length, 4)
  const [code, more] = length < 126 ? [length, 0] : length < 65_536 ? [126, 2] : [127, 8]
  const head = [first, isMasked ? code | 0x80 : code, ...long.subarray(8 - more), ...(isMasked ? [0, 0, 0, 0] : [])]
  return Buffer.concat([Buffer.from(head), payload])
}

export async function playWebsocket(random: SeededRandom, wire: Wire, routes: Routes, host: string): Promise<string[]> {
  const route = drawRoute(random, routes, 90)
  const fields = [...(route.fields ?? []), ...HANDSHAKE]
  const handshake = drawRequest(random, { method: 'GET', path: route.path, fields }, host)
  const isComplete = send(random, wire, handshake)
  // Some clients send their frames without waiting for the response.
  if (!isComplete || route.mayWait === true || random.chance(15)) await wire.glance()
  else await wire.until('the response to a handshake', () => wire.received.includes(HEAD_END))

  const body = route.body?.(random) ?? Buffer.alloc(0)
  const parts = partsOf(random, random.chance(20) ? oddBody(random, body) : body)
  const frames = parts.map((part, i) =>
    websocketFrame(
      (i > 0 ? CONTINUATION : random.pick([TEXT, TEXT, BINARY])) | (i === parts.length - 1 ? FINAL : 0),
      part,
    ),
  )
  if (random.chance(30)) {
    const first = random.chance(70) ? FINAL | random.pick([CONTINUATION, TEXT, CLOSE, PING, PONG]) : random.below(256)
    const odd = websocketFrame(first, random.bytes(random.pick([0, 1, 2, 126])), random.chance(90))
    frames.splice(random.below(frames.length + 1), 0, odd)
  }
  const isOpen = wire.received.toString('latin1').startsWith('HTTP/1.1 101 ')
  for (const frame of frames) wire.send(frame)
  const isPlain = frames.length === parts.length && Buffer.concat(parts).equals(body) && body.length > 0
  const isOwed = isOpen && isPlain && route.mayWait !== true && route.isBidi !== true
  if (isOwed)
    await wire.until('a message', () => wire.received.length > wire.received.indexOf(HEAD_END) + HEAD_END.length)
  else await wire.glance()
  const seen = isOwed && wire.received.includes('"header"') ? ['websocket message'] : []
  if (isOpen && random.chance(70)) {
    wire.send(websocketFrame(FINAL | CLOSE, NORMAL_CLOSURE))
    await wire.until('the end of the websocket')
  }
  return seen
}
