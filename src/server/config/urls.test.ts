import t from 'tap'
import { runSeed, seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { parseDuration } from './duration.ts'
import { parseInteger } from './go-number.ts'
import { quote } from './go-text.ts'
import { canonicalHost, isIp, joinHostPort, parseCluster, parseListenUrl, socketPath, splitHostPort } from './urls.ts'

t.test('parses URLs', async (t) => {
  const text = (input: string) => {
    const url = parseListenUrl(input)
    return url.ok ? url.value.text : url.error
  }
  t.equal(text(' HTTPS://Host:1 '), 'https://Host:1')
  t.equal(text('http://u:p@1.2.3.4:1?x=y#z'), 'http://u:p@1.2.3.4:1?x=y#z')
  t.equal(text('://'), 'parse "://": missing protocol scheme')
  t.equal(text('http://%zz:1'), 'parse "http://%zz:1": invalid URL escape "%zz"')
  t.equal(text('http://a b:1'), 'parse "http://a b:1": invalid character " " in host name')
  t.equal(text('http://a:1/'), 'URL must not contain a path: http://a:1/')
  t.equal(text('1.2.3.4:5'), 'parse "1.2.3.4:5": first path segment in URL cannot contain colon')
  t.equal(text('http://[::1%25eth0]:1'), 'http://[::1%25eth0]:1')
  for (const [host, why] of [
    ['[::1%eth0]', 'invalid URL escape "%et"'],
    ['%41', 'invalid URL escape "%41"'],
    ['[::1%25]', 'invalid host: ParseAddr("::1%"): zone must be a non-empty string'],
    ['[name]', 'invalid host: ParseAddr("name"): unable to parse IP'],
    ['[1.2.3.4]', 'invalid IP-literal'],
    ['[::1 ]', 'invalid character " " in host name'],
    ['::1', 'invalid port "::1:1" after host'],
  ] as const) {
    t.equal(text(`http://${host}:1`), `parse "http://${host}:1": ${why}`)
  }
  const socket = parseListenUrl('unix:///run/e.sock')
  t.equal(socket.ok && socketPath(socket.value), '/run/e.sock')
  const named = parseListenUrl('unixs://name:1')
  t.equal(named.ok && socketPath(named.value), 'name:1')
  matches(t, parseListenUrl('http://[::1]:5'), { value: { hostname: '::1', port: '5', host: '[::1]:5' } })
  const cluster = parseCluster('a=http://b:2,,b=http://c:1,a=http://a:1')
  t.same(cluster.ok && [...cluster.value].map(([name, urls]) => [name, urls.map((url) => url.text)]), [
    ['a', ['http://a:1', 'http://b:2']],
    ['b', ['http://c:1']],
  ])
})

t.test('parses hosts and addresses', async (t) => {
  t.same(
    ['1.2.3.4', '255.0.0.1', '::1', 'fe80::1', '::ffff:1.2.3.4', '0.0.0.0'].filter((host) => !isIp(host)),
    [],
  )
  t.same(
    ['1.2.3', '256.1.1.1', '01.2.3.4', '1.2.3.4.', '', 'localhost', '::g', 'fe80::1%eth0', ':', '1:2'].filter(isIp),
    [],
  )
  t.equal(canonicalHost('0:0:0::1'), '[::1]')
  t.equal(canonicalHost('Name'), 'Name')
  t.equal(joinHostPort('::1', '5'), '[::1]:5')
  matches(t, splitHostPort('a'), { error: 'address a: missing port in address' })
  matches(t, splitHostPort('::1:5'), { error: 'address ::1:5: too many colons in address' })
  matches(t, splitHostPort('[::1]'), { error: 'address [::1]: missing port in address' })
})

t.test('fuzz: parsers of values never throw', async (t) => {
  const seed = runSeed()
  const random = seededRandom(seed).fraction
  const alphabet = [
    '0',
    '1',
    '9',
    '-',
    '+',
    '.',
    '_',
    'x',
    'e',
    'h',
    'm',
    's',
    'µ',
    'n',
    'u',
    ':',
    '/',
    '[',
    ']',
    '%',
    '@',
    '?',
    '#',
    ' ',
    '\0',
    'é',
    '\ud800',
    'http://',
    'unix://',
    ',',
    '=',
  ]
  for (let i = 0; i < 20_000; i++) {
    let text = ''
    for (let n = Math.floor(random() * 12); n > 0; n--) text += alphabet[Math.floor(random() * alphabet.length)]!
    const results = [parseDuration(text), parseListenUrl(text), parseCluster(text), splitHostPort(text)]
    for (const result of results) if (typeof result.ok !== 'boolean') t.fail(`seed ${seed}: ${text}`)
    parseInteger(text, 'int')
    isIp(text)
    canonicalHost(text)
    quote(text)
  }
  t.pass(`seed ${seed}`)
})
