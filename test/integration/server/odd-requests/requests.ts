// Draws a request: an ordinary one for a route, with a few oddities. More would have it refused at the first check.
import type { SeededRandom } from '#support/base.ts'
import { oddBody, times } from './bodies.ts'
import type { Field, Route } from './routes.ts'

export interface OddRequest {
  method: string
  target: string
  authority: string
  fields: Field[]
  body: Buffer
  /** Sent only where the framing has a place for them. */
  trailers: Field[]
}

const METHODS = [
  ...['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS', 'CONNECT', 'TRACE', 'PATCH', 'PRI', 'M-SEARCH'],
  ...['get', 'head', 'connect', 'BREW', 'G T', 'G(T', 'G\xc9T', ''],
]
const CHARACTERS = [...' \t"#%&+/:;<=?@[\\^`{|\0\r\n\x7f\x80\xa0\xff']
const PIECES = [
  ...['%20', '%00', '%0d%0a', '%2f', '%2e%2e', '%25', '%zz', '%ff', '%c3%a9', '%ed%a0%80', '\xc3\xa9', '\xe2\x80\xa8'],
  ...['//', '/./', '/../', '__proto__', 'x'.repeat(5000)],
]
const NUMBERS = ['0', '1', '5', '-1', '+1', '01', '1.5', '1e3', '0x10', '1, 1', '4294967296', '9'.repeat(20)]
const WORDS = ['', ' ', 'x', '*', ',', 'true', 'null', 'constructor', 'a, b', '"', 'x'.repeat(20_000), ...NUMBERS]
const PARAMETERS = ['exclude', 'serializable', 'verbose', 'seconds', 'debug', 'method', '__proto__', '']

/** Fields that HTTP itself acts on (RFC 9110 to 9113), with values that mean something. */
const PROTOCOL_FIELDS: Readonly<Record<string, readonly string[]>> = {
  connection: ['close', 'keep-alive', 'upgrade', 'keep-alive, Upgrade', 'te'],
  'content-length': NUMBERS,
  expect: ['100-continue', '100-Continue', '100-continue, x', '200-ok'],
  host: ['localhost', '[::1]', '[', 'a:b:c'],
  'keep-alive': ['timeout=1'],
  'proxy-connection': ['close', 'keep-alive'],
  te: ['trailers', 'gzip'],
  trailer: ['x-sum', 'content-length', 'grpc-status'],
  'transfer-encoding': ['chunked', 'identity', 'gzip, chunked', 'chunked, chunked'],
  upgrade: ['websocket', 'WebSocket', 'h2c', 'websocket, h2c'],
}
/** Fields that handlers or their libraries read. */
const OTHER_FIELDS: Readonly<Record<string, readonly string[]>> = {
  accept: ['*/*', 'application/json', 'application/openmetrics-text'],
  'accept-encoding': ['gzip', 'gzip;q=0', 'br'],
  authorization: ['Bearer a.1', 'Basic YTpi', 'a.b.c'],
  'content-encoding': ['gzip'],
  'content-type': ['application/grpc', 'application/grpc+proto', 'application/grpc-web', 'application/json', 'text/a'],
  cookie: ['token=a.1', 'token=', 'a=b; token=%'],
  'grpc-accept-encoding': ['gzip'],
  'grpc-encoding': ['gzip', 'identity', 'snappy'],
  'grpc-metadata-hasleader': ['true'],
  'grpc-metadata-token': ['a.1'],
  'grpc-timeout': ['1n', '1m', '0S', '-1S', '99999999H', `${'9'.repeat(400)}H`],
  hasleader: ['true'],
  'client-api-version': ['3.7'],
  'http2-settings': ['AAMAAABk'],
  origin: ['null', 'https://localhost'],
  range: ['bytes=0-1'],
  'sec-websocket-extensions': ['permessage-deflate', 'a; b="'],
  'sec-websocket-key': ['AAAAAAAAAAAAAAAAAAAAAA=='],
  'sec-websocket-protocol': ['Bearer, a.1', 'Bearer', 'a, a'],
  'sec-websocket-version': ['8', '13'],
  'set-cookie': ['a=b'],
  token: ['a.1', 'a.b.c'],
  traceparent: [`00-${'1'.repeat(32)}-${'1'.repeat(16)}-01`],
  'user-agent': ['grpc-go/1.0', 'python-requests/2.0'],
  'x-bin': ['AA', 'A==='],
  'x-etcd-cluster-id': ['ffffffffffffffff'],
  'x-quorate-peer-protocol': ['1'],
  'x-quorate-sequence': ['0'],
  'x-server-version': ['3.4.0', '99.0.0', '3.7'],
  ['__proto__']: ['x'],
  constructor: ['x'],
}

function withOddText(random: SeededRandom, text: string): string {
  const at = random.chance(30) ? text.length : random.below(text.length + 1)
  return text.slice(0, at) + random.pick(random.chance(60) ? CHARACTERS : PIECES) + text.slice(at)
}

function oddField(random: SeededRandom): Field {
  const [name, values] = random.pick(Object.entries(random.chance(50) ? PROTOCOL_FIELDS : OTHER_FIELDS))
  const value = random.pick(random.chance(75) ? values : WORDS)
  return [random.chance(3) ? withOddText(random, name) : name, random.chance(10) ? withOddText(random, value) : value]
}

function oddTarget(random: SeededRandom, { target, authority }: OddRequest): string {
  const parameter = (): string => `${random.pick(PARAMETERS)}=${random.pick(WORDS)}`
  return random.weighted([
    [6, () => withOddText(random, target)],
    [3, () => withOddText(random, `${target}${target.includes('?') ? '&' : '?'}${parameter()}`)],
    [2, () => `${target.split('?')[0]}?${parameter()}&${parameter()}`],
    [2, () => `${random.pick(['http://', 'https://u:p@', 'x://', '//', 'x:'])}${authority}${target}`],
    [1, () => target.slice(0, random.below(target.length))],
    [1, () => random.pick(['*', '', '?', authority, `http://${authority}`, target.slice(1), target.toUpperCase()])],
  ])()
}

/** Drops, repeats or replaces one of the fields. No value is edited, which could turn a URL into that of a stranger. */
export function disturbFields(random: SeededRandom, fields: Field[]): void {
  if (fields.length === 0) return
  const at = random.below(fields.length)
  const field = fields[at]!
  fields.splice(at, 1, ...random.pick<Field[]>([[], [field, field], [[field[0], random.pick(WORDS)]]]))
}

export function drawRequest(random: SeededRandom, route: Route, authority: string): OddRequest {
  const request: OddRequest = {
    method: route.method,
    target: route.path,
    authority,
    fields: [...(route.fields ?? [])],
    body: route.body?.(random) ?? Buffer.alloc(0),
    trailers: [],
  }
  for (let left = random.pick([0, 1, 1, 1, 2, 2, 3, 5]); left > 0; left--) {
    random.weighted<() => unknown>([
      [30, () => request.fields.push(oddField(random))],
      [20, () => (request.target = oddTarget(random, request))],
      [10, () => (request.method = random.pick(METHODS))],
      [10, () => (request.body = oddBody(random, request.body))],
      [6, () => request.trailers.push(oddField(random))],
      [6, () => disturbFields(random, request.fields)],
      [3, () => (request.authority = random.chance(30) ? '' : withOddText(random, authority))],
      [1, () => request.fields.push(...times<Field>(random.pick([100, 2100]), () => ['x', 'y']))],
    ])()
  }
  return request
}

/** Cuts a body into at most four parts, which may be empty. */
export function partsOf(random: SeededRandom, body: Buffer): Buffer[] {
  const cuts = times(random.pick([0, 0, 1, 3]), () => random.below(body.length + 1)).sort((a, b) => a - b)
  return [0, ...cuts].map((start, i) => body.subarray(start, cuts[i]))
}
