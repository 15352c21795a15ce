import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { HTTP2_PREFACE, REQUEST_LINE_BYTES_MAX, protocolOf } from './sniff.ts'

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')

t.test('recognises the protocol as soon as the first bytes allow', async (t) => {
  const cases: [string, string, string][] = [
    ['nothing yet', '', 'more'],
    ['TLS handshake record', '\x16', 'tls'],
    ['TLS alert record', '\x15\x03\x01', 'unknown'],
    ['P is PRI, POST or PUT', 'P', 'more'],
    ['whole preface', HTTP2_PREFACE.toString('latin1'), 'http2'],
    ['preface and a frame', `${HTTP2_PREFACE.toString('latin1')}\0\0`, 'http2'],
    ['broken preface', 'PRI * HTTP/2.1', 'more'],
    ['broken preface line', 'PRI * HTTP/2.1\r\n', 'unknown'],
    ['GET', 'GET /', 'http1'],
    ['method without its blank', 'GET', 'more'],
    ['method that goes on', 'GETTING', 'more'],
    ['any other method needs its line', 'PATCH /', 'more'],
    ['PATCH', 'PATCH / HTTP/1.1\r\n', 'http1'],
    ['lower case', 'get / HTTP/1.0\r\n', 'http1'],
    ['a line may end with LF alone', 'FOO / HTTP/1.1\n', 'http1'],
    ['no token, but a request line', '\xc4( / HTTP/1.1\r\n', 'http1'],
    ['another version', 'PATCH / HTTP/2.0\r\n', 'unknown'],
    ['another protocol', 'OPTION / RTSP/1.0\r\n', 'unknown'],
    ['two blanks', 'PATCH  / HTTP/1.1\r\n', 'unknown'],
    ['a command of Redis', 'SET a b\r\n', 'unknown'],
    ['an empty line first', '\r\nGET / HTTP/1.1\r\n', 'unknown'],
    ['CR within the line', 'A\rB', 'unknown'],
    ['a long line', `A ${'b'.repeat(REQUEST_LINE_BYTES_MAX - 3)}`, 'more'],
    ['a line too long', `A ${'b'.repeat(REQUEST_LINE_BYTES_MAX - 2)}`, 'unknown'],
    ['PUT', 'PUT /a', 'http1'],
    ['garbage', '\0\0\0', 'unknown'],
  ]
  for (const [name, start, protocol] of cases) t.equal(protocolOf(bytes(start)), protocol, name)
})

t.test('further bytes never change a decision', async (t) => {
  const starts = [
    HTTP2_PREFACE.toString('latin1'),
    'GET / HTTP/1.1\r\n',
    'POST /v3/kv/put',
    'CONNECT x',
    '\x16\x03\x01',
    'PRIX / HTTP/1.1\r\n',
    'PATCH / HTTP/1.1\r\n',
    'zzz\r\n',
  ]
  const random = seededRandom().below
  const pieces = [
    'GET',
    'PATCH',
    'PRI',
    ' ',
    ' ',
    '/',
    '*',
    'HTTP/1.1',
    'HTTP/2.0',
    '\r\n',
    '\n',
    '\r',
    '\0',
    'P',
    '\x16',
  ]
  for (let i = 0; i < 500; i++) {
    const start = Array.from({ length: 1 + random(8) }, () => pieces[random(pieces.length)]).join('')
    starts.push(`${start}${'\r\n'.repeat(random(2))}`)
  }
  for (const start of starts) {
    const whole = protocolOf(bytes(start))
    let decided = false
    for (let length = 0; length <= start.length; length++) {
      const protocol = protocolOf(bytes(start).subarray(0, length))
      if (protocol === 'more') t.notOk(decided, `${start} at ${length}`)
      else t.equal(protocol, whole, `${start} at ${length}`)
      decided = protocol !== 'more'
    }
  }
})
