// Header fields that clients should not send, but do, with the responses of etcd 3.7.5 on a plain connection.

type Fields = readonly (readonly [name: string, value: string])[]

export interface OddCase {
  /** Replacements for the usual fields; undefined omits the field. */
  readonly replaced?: Readonly<Record<string, string | undefined>>
  /** Inserted before the usual fields. */
  readonly first?: Fields
  /** Added after the usual fields. */
  readonly added?: Fields
  /** `served`, `reset` (RST_STREAM, PROTOCOL_ERROR), or HTTP status, gRPC status and text. */
  readonly answer: string
  /** etcd's response, where it differs. */
  readonly etcdAnswer?: string
}

const each = (answer: string, name: string, ...values: string[]): OddCase[] =>
  values.map((value) => ({ added: [[name, value]], answer }))

const instead = (answer: string, name: string, ...values: (string | undefined)[]): OddCase[] =>
  values.map((value) => ({ replaced: { [name]: value }, answer }))

const TOO_SHORT = '400 13 malformed grpc-timeout: transport: timeout string is too short: '
const TOO_LONG = '400 13 malformed grpc-timeout: transport: timeout string is too long: '
const NO_UNIT = '400 13 malformed grpc-timeout: transport: timeout unit is not recognized: '
const NO_NUMBER = '400 13 malformed grpc-timeout: strconv.ParseUint: parsing '
const LATE = '200 4 context deadline exceeded'
const hosts = (cas: number): string =>
  `400 13 num values of :authority: ${cas}, num values of host: 2, both must only have 1 value as per HTTP/2 spec`
const notPost = (method: string): string =>
  `405 13 Received a HEADERS frame with :method "${method}" which should be POST`
const badContent = (type: string): string => `415 3 invalid gRPC request content-type "${type}"`
const badBinary = (value: string, at: number): string =>
  `400 13 malformed binary metadata "${value}" in header "x-bin": illegal base64 data at input byte ${at}`

export const ODD_CASES: readonly OddCase[] = [
  { answer: 'served' },
  // Values.
  ...each('served', 'user-agent', ' tool', 'tool ', '\ttool', 'tool\t', ' ', '', 'a\tb'),
  ...each('served', 'token', 'abc ', ' abc', 'a\x80b', '\xff'),
  ...each('reset', 'token', '\0', 'a\x01b', 'a\bb', 'a\nb', 'a\vb', 'a\rb', 'a\x1fb', 'a\x7fb'),
  // Names.
  ...['x_foo', 'x.foo', "!#$%&'*+-.^_`|~", 'grpc-foo', 'grpc-status', 'grpc-message'].flatMap((n) =>
    each('served', n, 'v'),
  ),
  ...['X-Foo', 'x foo', 'x:foo', '', 'x-f\xf6', 'x@foo', 'x(', 'x/', 'x\0', 'x\x7f'].flatMap((n) =>
    each('reset', n, 'v'),
  ),
  // Fields that belong to an HTTP/1 connection.
  ...instead('served', 'te', 'Trailers', 'trailers, deflate', 'gzip', '', 'trailers ', undefined),
  ...each('served', 'te', 'trailers', 'deflate'),
  ...each('reset', 'connection', 'close', 'keep-alive', ''),
  ...each('served', 'keep-alive', 'timeout=5'),
  ...each('served', 'proxy-connection', 'keep-alive'),
  ...each('served', 'transfer-encoding', 'chunked', 'identity'),
  ...each('served', 'upgrade', 'h2c'),
  ...each('served', 'expect', '100-continue'),
  ...each('served', 'content-encoding', 'gzip'),
  ...each('served', 'content-length', '8', '7', '9', '0', '-1', 'x', '', '100000', '8 ', '18446744073709551616'),
  {
    added: [
      ['content-length', '8'],
      ['content-length', '9'],
    ],
    answer: 'served',
  },
  // Pseudo fields.
  ...instead('served', ':scheme', undefined, '', 'ftp', 'HTTPS'),
  {
    replaced: { ':authority': undefined },
    answer: 'served',
    etcdAnswer: '400 13 no host or :authority header present',
  },
  ...instead('served', ':authority', '', 'a b', 'x ', 'user@x', '%'),
  ...instead(notPost(''), ':method', undefined, ''),
  ...['GET', 'post', 'PUT', 'CONNECT', 'OPTIONS'].flatMap((method) => instead(notPost(method), ':method', method)),
  { replaced: { ':method': 'CONNECT', ':scheme': undefined, ':path': undefined }, answer: notPost('CONNECT') },
  ...instead('200 12 malformed method name: ""', ':path', undefined, ''),
  ...['*', '/', 'etcdserverpb.KV/Range', '/etcdserverpb.KV'].flatMap((path) =>
    instead(`200 12 malformed method name: "${path}"`, ':path', path),
  ),
  ...instead('200 12 malformed method name: "\\xe4"', ':path', '\xe4'),
  ...instead('200 12 unknown service etcdserverpb.KV/Range', ':path', '/etcdserverpb.KV/Range/'),
  ...instead('200 12 unknown service /etcdserverpb.KV', ':path', '//etcdserverpb.KV/Range'),
  ...instead('200 12 unknown method Range?x=1 for service etcdserverpb.KV', ':path', '/etcdserverpb.KV/Range?x=1'),
  ...instead('200 12 unknown method  for service etcdserverpb.KV', ':path', '/etcdserverpb.KV/'),
  ...instead('200 12 unknown service \ufffd', ':path', '/\xe4/b'),
  ...[':method', ':scheme', ':path', ':authority', ':foo', ':status'].map((name) => ({
    first: [[name, 'x']] as const,
    answer: 'reset',
  })),
  { first: [[':protocol', 'websocket']], answer: 'served' },
  { replaced: { ':authority': undefined }, added: [[':authority', 'x']], answer: 'reset' },
  ...each('served', 'host', 'x', 'y'),
  { replaced: { ':authority': undefined }, added: [['host', 'x']], answer: 'served' },
  {
    added: [
      ['host', 'x'],
      ['host', 'x'],
    ],
    answer: hosts(1),
  },
  {
    replaced: { ':authority': undefined },
    added: [
      ['host', 'x'],
      ['host', 'y'],
    ],
    answer: hosts(0),
  },
  // Content types.
  ...instead(
    'served',
    'content-type',
    'application/grpc+proto',
    'application/grpc;x=1',
    'application/grpc+',
    'application/grpc+foo',
  ),
  ...[
    'Application/gRPC',
    'application/grpc ',
    ' application/grpc',
    'application/grpcx',
    'application/grpc-web',
    'text/html',
    '',
  ].flatMap((type) => instead(badContent(type), 'content-type', type)),
  ...instead(badContent(''), 'content-type', undefined),
  ...each('served', 'content-type', 'text/html'),
  { replaced: { 'content-type': 'text/html' }, added: [['content-type', 'application/grpc']], answer: 'served' },
  {
    replaced: { 'content-type': 'text/html' },
    added: [['content-type', 'text/plain']],
    answer: badContent('text/plain'),
  },
  // Timeouts.
  ...each('served', 'grpc-timeout', '500S', '12345678S', '99999999H'),
  ...each(LATE, 'grpc-timeout', '0S', '0n', '1n', '00000000H'),
  ...['', 'S', '1'].flatMap((value) => each(`${TOO_SHORT}"${value}"`, 'grpc-timeout', value)),
  ...['123456789S', '000000001S'].flatMap((value) => each(`${TOO_LONG}"${value}"`, 'grpc-timeout', value)),
  ...['1s', '1S '].flatMap((value) => each(`${NO_UNIT}"${value}"`, 'grpc-timeout', value)),
  ...each(`${NO_UNIT}"1\\xe4"`, 'grpc-timeout', '1\xe4'),
  ...['-1', '+1', 'x', '1.5', ' 1', '1 ', '0x1', '1_0', '<&'].flatMap((digits) =>
    each(`${NO_NUMBER}"${digits}": invalid syntax`, 'grpc-timeout', `${digits}S`),
  ),
  {
    added: [
      ['grpc-timeout', '0S'],
      ['grpc-timeout', '500S'],
    ],
    answer: 'served',
  },
  {
    added: [
      ['grpc-timeout', '500S'],
      ['grpc-timeout', '0S'],
    ],
    answer: LATE,
  },
  // Encodings.
  ...each('served', 'grpc-encoding', 'identity', ''),
  ...['foo', 'GZIP', 'gzip ', 'deflate'].flatMap((encoding) =>
    each(`200 12 grpc: Decompressor is not installed for grpc-encoding "${encoding}"`, 'grpc-encoding', encoding),
  ),
  {
    added: [
      ['grpc-encoding', 'foo'],
      ['grpc-encoding', 'identity'],
    ],
    answer: 'served',
  },
  // Binary metadata.
  ...each('served', 'x-bin', 'AA==', 'AA', ''),
  ...each(badBinary('!', 0), 'x-bin', '!'),
  ...each(badBinary('AA,AA', 2), 'x-bin', 'AA,AA'),
  // Several errors at once: only one is reported.
  {
    replaced: { 'content-type': 'text/html' },
    added: [
      ['host', 'x'],
      ['host', 'y'],
    ],
    answer: hosts(1),
  },
  {
    replaced: { 'content-type': 'text/html' },
    added: [
      ['x-bin', '!'],
      ['grpc-timeout', 'x'],
    ],
    answer: badContent('text/html'),
  },
  { replaced: { ':method': 'GET' }, added: [['grpc-timeout', 'x']], answer: `${TOO_SHORT}"x"` },
  { replaced: { ':method': 'GET' }, added: [['grpc-timeout', '0S']], answer: notPost('GET') },
  { replaced: { ':path': '/a/b' }, added: [['grpc-timeout', '0S']], answer: LATE },
  { replaced: { ':path': '/a/b' }, added: [['grpc-encoding', 'foo']], answer: '200 12 unknown service a' },
  { replaced: { ':path': '/etcdserverpb.Watch/Watch' }, added: [['grpc-timeout', '0S']], answer: LATE },
]
