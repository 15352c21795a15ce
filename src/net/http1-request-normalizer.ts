// Reads HTTP/1 requests like Go's net/http (`readRequest`, `readTransfer`, the chunked reader), and rewrites them for
// node's parser.
//
// Go accepts lines that end with a line feed alone and node's parser does not, and the two compute different body
// lengths for some malformed requests. This reader alone decides where a request ends, by Go's rules. Node's parser
// sees only heads and lengths in their simplest form, so it cannot take part of a body for a request.

/** A request that Go refuses, with Go's response. */
export class RefusedRequest extends Error {
  override readonly name = 'RefusedRequest'
  /** Status code and text. */
  readonly status: string
  readonly body: string
  /** Set when the head was valid, so that a handler may already be running. */
  readonly isBegun: boolean
  constructor(status = '400 Bad Request', body = status, isBegun = false) {
    super(body)
    this.status = status
    this.body = body
    this.isBegun = isBegun
  }
}

/** Maximum size of a request's head, bytes. */
export const HEADER_BYTES_MAX = 64 * 1024
/** Maximum size of a chunk's first line, and of the trailer, bytes. */
const CHUNK_LINE_MAX = 4096
/**
 * Limit of a chunked body's framing overhead, in bytes. As in Go, each chunk may have 16 bytes of overhead plus twice
 * the size of its data; only the excess counts.
 */
const CHUNK_EXCESS_MAX = 16 * 1024
/** Maximum number of line breaks ignored between a POST and the next request. */
const BREAKS_AFTER_POST = 4

const [LINE_FEED, CARRIAGE_RETURN] = [0x0a, 0x0d]
export const TOKEN = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/
const CONTROL = /[\0-\x08\x0a-\x1f\x7f]/
const HOST = /^[!$%&()*+,\-.:;=[\]'_~0-9A-Za-z]*$/

interface HeadField {
  readonly name: string
  /** `name` in lower case. */
  readonly known: string
  value: string
}

interface Head {
  readonly method: string
  readonly target: string
  readonly major: number
  readonly minor: number
  readonly fields: HeadField[]
}

/**
 * - `head`: lines of the head, including the request line
 * - `length`, `chunk`: bytes of a body or chunk; `size`: the line before a chunk; `break`: the line break after it
 * - `trailer`: fields after the last chunk
 * - `handed`: the connection has switched protocols (CONNECT or websocket), and all bytes pass unchanged
 * - `over`: all further bytes are ignored, after a refusal or a request with `Connection: close`
 */
type State = 'head' | 'length' | 'size' | 'chunk' | 'break' | 'trailer' | 'handed' | 'over'

/** Parses and normalizes the HTTP/1 requests of one connection. */
export class Http1RequestNormalizer {
  #state: State = 'head'
  /** Start of an incomplete line. */
  #line = ''
  #headBytes = 0
  #head: Head | undefined
  /** Remaining bytes of the current body or chunk. */
  #bytesLeft = 0
  #chunkExcess = 0
  #breaksAllowed = 0
  /** Set when the connection closes after the current request. */
  #isLast = false
  #refusal: RefusedRequest | undefined
  #out: Buffer[] = []

  /** Tells whether no further request is read from the connection. */
  get isOver(): boolean {
    return this.#state === 'over' || this.#state === 'handed'
  }

  /** Whether a request's head (request line and headers) has begun but is not complete. */
  get isInHead(): boolean {
    return this.#state === 'head' && this.#headBytes > 0
  }

  get isBetweenRequests(): boolean {
    return this.#state === 'head' && this.#headBytes === 0
  }

  /** The error, once `push` has found an invalid request. The bytes that this `push` returned come before the error. */
  get refusal(): RefusedRequest | undefined {
    return this.#refusal
  }

  /** Reads a chunk and returns the bytes for node's parser, possibly none. They may share memory with `chunk`. */
  push(chunk: Buffer): Buffer {
    this.#out = []
    let bytes = chunk
    try {
      for (let pos = 0; pos < bytes.length;) {
        if (this.#state === 'handed') this.#out.push(bytes.subarray(pos))
        if (this.isOver) break
        if (this.#state === 'length' || this.#state === 'chunk') pos = this.#takeData(bytes, pos)
        else if (this.#endsPlainly(bytes, pos)) pos += 2
        else if (this.#state === 'trailer') {
          const rest = this.#takeTrailer(bytes.toString('latin1', pos))
          bytes = Buffer.from(rest, 'latin1')
          pos = 0
        } else pos = this.#takeLine(bytes, pos)
      }
    } catch (error) {
      if (!(error instanceof RefusedRequest)) throw error
      this.#refuse(error)
    }
    const out = this.#out
    this.#out = []
    return out.length === 1 ? out[0]! : Buffer.concat(out)
  }

  /** Ends the input. An incomplete request is refused. */
  end(): void {
    if (this.isOver || this.isBetweenRequests) return
    this.#refuse(new RefusedRequest())
  }

  #refuse({ status, body }: RefusedRequest): void {
    this.#refusal = new RefusedRequest(status, body, this.#state !== 'head')
    this.#state = 'over'
  }

  #takeData(bytes: Buffer, start: number): number {
    const end = Math.min(bytes.length, start + this.#bytesLeft)
    this.#out.push(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end))
    this.#bytesLeft -= end - start
    if (this.#bytesLeft === 0) {
      if (this.#state === 'chunk') this.#state = 'break'
      else this.#beginHead()
    }
    return end
  }

  /** Reads one line, or as much of it as has arrived. Returns the position after the consumed bytes. */
  #takeLine(bytes: Buffer, start: number): number {
    if (this.#state === 'head' && this.#headBytes === 0 && this.#breaksAllowed > 0) {
      const isBreak = bytes[start] === LINE_FEED || bytes[start] === CARRIAGE_RETURN
      this.#breaksAllowed = isBreak ? this.#breaksAllowed - 1 : 0
      if (isBreak) return start + 1
    }
    const found = bytes.indexOf(LINE_FEED, start)
    const end = found === -1 ? bytes.length : found
    this.#line += bytes.toString('latin1', start, end)
    if (this.#state === 'head') {
      this.#headBytes += end - start + 1
      if (this.#headBytes > HEADER_BYTES_MAX) throw new RefusedRequest('431 Request Header Fields Too Large')
    } else if (this.#line.length >= CHUNK_LINE_MAX) throw new RefusedRequest()
    if (this.#state === 'break' && !'\r'.startsWith(this.#line)) throw new RefusedRequest()
    if (found === -1) return end
    const line = this.#line
    this.#line = ''
    if (this.#state === 'head') this.#onHeadLine(line.endsWith('\r') ? line.slice(0, -1) : line)
    else if (this.#state === 'size') this.#onSize(line)
    else {
      if (line !== '\r') throw new RefusedRequest()
      this.#write('\r\n')
      this.#state = 'size'
    }
    return end + 1
  }

  #beginHead(): void {
    this.#state = this.#isLast ? 'over' : 'head'
    this.#headBytes = 0
    this.#head = undefined
  }

  #onHeadLine(line: string): void {
    if (this.#head === undefined) this.#head = requestLine(line)
    else if (line !== '') addFieldLine(this.#head.fields, line)
    else this.#onHead(this.#head)
  }

  #onHead(head: Head): void {
    const { method, target, major, minor, fields } = head
    const values = valuesIn(fields)
    const hosts = values.get('host')
    if (hosts !== undefined && hosts.length > 1) throw new RefusedRequest()
    const isChunked = (major > 1 || (major === 1 && minor > 0)) && chunked(values.get('transfer-encoding'))
    const length = contentLength(values.get('content-length'))
    if (isChunked && hasToken(values.get('trailer'), ...FRAMING)) throw new RefusedRequest()
    checkSupport(head, values)
    const isUpgrade = method === 'GET' && hasToken(values.get('upgrade'), 'websocket')
    const takesOver = method === 'CONNECT' || (isUpgrade && hasToken(values.get('connection'), 'upgrade'))
    // The authority of an absolute URL takes precedence over the `Host` field.
    const authority = target.startsWith('/') ? undefined : URL_AUTHORITY.exec(target)?.[1]
    let text = `${method} ${target} HTTP/1.${minor === 0 ? 0 : 1}\r\n`
    if (authority !== undefined) text += `Host: ${authority}\r\n`
    const connection = values.get('connection')
    this.#isLast = minor === 0 ? !hasToken(connection, 'keep-alive') : hasToken(connection, 'close')
    if (takesOver) text += 'Connection: Upgrade\r\n'
    else if (this.#isLast) text += 'Connection: close\r\n'
    else if (minor === 0) text += 'Connection: keep-alive\r\n'
    for (const { name, known, value } of fields) {
      if (FRAMING.has(known) || PERSISTENCE.has(known)) continue
      // Drop `Upgrade` unless it is for a websocket or CONNECT, and `Host` if the URL has replaced it.
      if ((known === 'upgrade' && !takesOver) || (known === 'host' && authority !== undefined)) continue
      text += `${name}: ${value}\r\n`
    }
    if (isChunked) text += 'Transfer-Encoding: chunked\r\n'
    else if (length !== undefined) text += `Content-Length: ${length}\r\n`
    this.#write(`${text}\r\n`)
    this.#breaksAllowed = method === 'POST' ? BREAKS_AFTER_POST : 0
    this.#chunkExcess = 0
    this.#bytesLeft = Number(length ?? 0)
    if (takesOver) this.#state = 'handed'
    else if (isChunked) this.#state = 'size'
    else if (this.#bytesLeft > 0) this.#state = 'length'
    else this.#beginHead()
  }

  /** Parses a chunk's size line. It must end in CRLF: servers disagree on where a chunk with a bare LF ends. */
  #onSize(line: string): void {
    if (line.indexOf('\r') !== line.length - 1) throw new RefusedRequest()
    const [size = ''] = line
      .slice(0, -1)
      .replace(/[ \t]+$/, '')
      .split(';')
    if (!/^[0-9a-fA-F]{1,16}$/.test(size)) throw new RefusedRequest()
    const bytes = Number(`0x${size}`)
    this.#chunkExcess = Math.max(0, this.#chunkExcess + line.length + 1 - 16 - 2 * bytes)
    if (this.#chunkExcess > CHUNK_EXCESS_MAX) throw new RefusedRequest()
    if (bytes > 0) this.#write(`${size}\r\n`)
    this.#bytesLeft = bytes
    this.#state = bytes > 0 ? 'chunk' : 'trailer'
  }

  /** Fast path for the usual empty trailer: ends the request if CRLF follows the last chunk. */
  #endsPlainly(bytes: Buffer, pos: number): boolean {
    if (
      this.#state !== 'trailer' ||
      this.#line !== '' ||
      bytes[pos] !== CARRIAGE_RETURN ||
      bytes[pos + 1] !== LINE_FEED
    )
      return false
    this.#write('0\r\n\r\n')
    this.#beginHead()
    return true
  }

  /**
   * Reads the trailer, and drops its fields. Their lines may end in a bare LF, but only if CRLF CRLF follows. Returns
   * the remaining bytes, which belong to the next request.
   */
  #takeTrailer(arrived: string): string {
    const text = this.#line + arrived
    this.#line = ''
    let end = text.startsWith('\r\n') ? 2 : -1
    if (end === -1) {
      const isEnded = text.slice(0, CHUNK_LINE_MAX).includes('\r\n\r\n')
      if (!isEnded && text.length >= CHUNK_LINE_MAX) throw new RefusedRequest()
      if (!isEnded) {
        this.#line = text
        return ''
      }
      end = trailerEnd(text)
    }
    this.#write('0\r\n\r\n')
    this.#beginHead()
    return text.slice(end)
  }

  #write(text: string): void {
    this.#out.push(Buffer.from(text, 'latin1'))
  }
}

/** Matches the authority of an absolute URL. */
const URL_AUTHORITY = /^[a-zA-Z][a-zA-Z0-9+\-.]*:\/\/(?:[^/?@]*@)?([^/?]+)/

/** Fields that determine the length of a body. */
const FRAMING = new Set(['content-length', 'transfer-encoding', 'trailer'])
/**
 * Fields from which Node's parser decides on keep-alive. We replace them with our own decision, or Node.js might keep a
 * connection open whose further requests this reader ignores.
 */
const PERSISTENCE = new Set(['connection', 'proxy-connection'])

const requestLine = (line: string): Head => {
  const [first, second] = [line.indexOf(' '), line.indexOf(' ', line.indexOf(' ') + 1)]
  const [method, target] = [line.slice(0, first), line.slice(first + 1, second)]
  const version = /^HTTP\/(\d)\.(\d)$/.exec(line.slice(second + 1))
  if (first === -1 || second === first || !TOKEN.test(method) || version === null) throw new RefusedRequest()
  const isAuthority = method === 'CONNECT' && !target.startsWith('/')
  if (!isRequestTarget(isAuthority ? `http://${target}` : target)) throw new RefusedRequest()
  return { method, target, major: Number(version[1]), minor: Number(version[2]), fields: [] }
}

/** Tells whether Go's `url.ParseRequestURI` would accept `target`. */
const isRequestTarget = (target: string): boolean => {
  if (target === '' || CONTROL.test(target) || target.includes('\t')) return false
  if (target === '*') return true
  const scheme = /^[a-zA-Z][a-zA-Z0-9+\-.]*:/.exec(target)?.[0] ?? ''
  let [path = ''] = target.slice(scheme.length).split('?')
  if (!path.startsWith('/')) return scheme !== ''
  if (scheme !== '' && path.startsWith('//')) {
    const [authority = ''] = path.slice(2).split('/')
    if (!AUTHORITY.test(authority)) return false
    path = path.slice(2 + authority.length)
  }
  return !/%(?![0-9a-fA-F]{2})/.test(path)
}

const AUTHORITY =
  /^(?:[A-Za-z0-9\-._:~!$&'()*+,;=%@]*@)?(?:\[[0-9a-fA-F:.]*(?:%25[^\]]*)?\]|(?:[A-Za-z0-9\-_.~!$&'()*+,;=<>"\x80-\xff]|%[89a-fA-F][0-9a-fA-F])*)(?::\d*)?$/

/** Parses a header line into `fields`. A line that begins with a space or tab continues the previous field. */
const addFieldLine = (fields: HeadField[], line: string): void => {
  if (line.startsWith(' ') || line.startsWith('\t')) {
    const last = fields.at(-1)
    if (last === undefined) throw new RefusedRequest()
    last.value = `${last.value} ${trimmed(line)}`.trimStart()
    return
  }
  const colon = line.indexOf(':')
  if (colon === -1) throw new RefusedRequest()
  const name = line.slice(0, colon)
  fields.push({ name, known: name.toLowerCase(), value: trimmed(line.slice(colon + 1)) })
}

const trimmed = (text: string): string => text.replace(/^[ \t]+|[ \t]+$/g, '')

/** Validates the fields, and groups their values by lower-case name. Spaces in names are left to `checkSupport`. */
const valuesIn = (fields: readonly HeadField[]): Map<string, string[]> => {
  const values = new Map<string, string[]>()
  for (const { name, known, value } of fields) {
    if (!(TOKEN.test(name) || TOKEN.test(name.replaceAll(' ', 'x'))) || CONTROL.test(value)) throw new RefusedRequest()
    values.getOrInsert(known, []).push(value)
  }
  return values
}

const chunked = (encodings: readonly string[] = []): boolean => {
  if (encodings.length === 0) return false
  if (encodings.length === 1 && encodings[0]!.toLowerCase() === 'chunked') return true
  throw new RefusedRequest('501 Not Implemented', 'Unsupported transfer encoding')
}

/** Parses the values of Content-Length, which must all be equal. Returns undefined if there is none. */
const contentLength = (values: readonly string[] | undefined): bigint | undefined => {
  if (values === undefined) return undefined
  const lengths = values.map(trimmed)
  const [first = ''] = lengths
  if (lengths.some((length) => length !== first) || !/^\d+$/.test(first)) throw new RefusedRequest()
  const length = BigInt(first)
  if (length >= 2n ** 63n) throw new RefusedRequest()
  return length
}

/** Applies the checks that Go makes when it reads a request. */
const checkSupport = ({ method, major, minor, fields }: Head, values: ReadonlyMap<string, readonly string[]>): void => {
  if (major !== 1) throw refusalOf('505 HTTP Version Not Supported', 'unsupported protocol version')
  const host = values.get('host')?.[0]
  if (host === undefined && minor > 0 && method !== 'CONNECT') {
    throw refusalOf('400 Bad Request', 'missing required Host header')
  }
  if (host !== undefined && !HOST.test(host)) throw refusalOf('400 Bad Request', 'malformed Host header')
  if (fields.some(({ name }) => name.includes(' '))) throw refusalOf('400 Bad Request', 'invalid header name')
  const expected = values.get('expect')
  if (expected !== undefined && expected[0] !== '' && !hasToken(expected, '100-continue')) {
    throw new RefusedRequest('417 Expectation Failed', '')
  }
}

const refusalOf = (status: string, why: string): RefusedRequest => new RefusedRequest(`${status}: ${why}`)

const hasToken = (values: readonly string[] | undefined, ...tokens: readonly string[]): boolean =>
  values !== undefined &&
  values.some((value) => value.split(',').some((item) => tokens.includes(trimmed(item).toLowerCase())))

/** Returns the position after the trailer. */
const trailerEnd = (text: string): number => {
  const fields: HeadField[] = []
  for (let start = 0; ;) {
    const end = text.indexOf('\n', start)
    const line = text.slice(start, end).replace(/\r$/, '')
    start = end + 1
    if (line === '') {
      valuesIn(fields)
      return start
    }
    addFieldLine(fields, line)
  }
}
