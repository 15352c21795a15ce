import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { parseAuthToken } from './auth-token.ts'
import type { DeferredLogLine } from './outcome.ts'
import type { AuthTokenConfig } from './server-config.ts'
import { load, mustExit, mustRun } from '#support/server/config.ts'

const INVALID = 'auth: invalid auth options'
const JWT: AuthTokenConfig = { kind: 'jwt', signMethod: '', publicKeyFile: '', privateKeyFile: '', ttlMs: 300_000 }

t.test('parses kinds of tokens and the options of signed ones', async (t) => {
  const cases: readonly (readonly [string, AuthTokenConfig])[] = [
    ['simple', { kind: 'simple' }],
    ['simple,ttl=4', { kind: 'simple' }],
    ['', { kind: 'none' }],
    [',x=y', { kind: 'none' }],
    ['jwt', JWT],
    ['jwt,sign-method=RS256,pub-key=,priv-key=a b.pem', { ...JWT, signMethod: 'RS256', privateKeyFile: 'a b.pem' }],
    ['jwt,pub-key=x,ttl=', { ...JWT, publicKeyFile: 'x' }],
    ['jwt,ttl=1h0.5s', { ...JWT, ttlMs: 3_600_500 }],
    ['jwt,ttl=0', { ...JWT, ttlMs: 0 }],
    ['jwt,ttl=-5s', { ...JWT, ttlMs: -5000 }],
  ]
  for (const [text, value] of cases) {
    const lines: DeferredLogLine[] = []
    t.same(parseAuthToken(text, lines), { ok: true, value }, text)
    t.same(lines, [], text)
  }
})

t.test('refuses invalid values with the errors of etcd', async (t) => {
  const refusal: DeferredLogLine = {
    level: 'warn',
    message: 'failed to create token provider',
    fields: { error: INVALID },
  }
  const option = (text: string, name?: string): DeferredLogLine => ({
    level: 'error',
    message: 'invalid token option',
    fields: { option: text, ...(name === undefined ? {} : { 'duplicate-parameter': name }) },
  })
  const cases: readonly (readonly [string, DeferredLogLine])[] = [
    ['jwt,', option('jwt,')],
    ['simple,x', option('simple,x')],
    ['jwt,a=1=2', option('jwt,a=1=2')],
    ['simple,a=b,a=c', option('simple,a=b,a=c', 'a')],
    ['foo', { level: 'warn', message: 'unknown token type', fields: { type: 'foo', error: INVALID } }],
    [
      'jwt,sign-method=RS256,ttl=abc',
      { level: 'error', message: 'problem loading JWT options', fields: { error: 'time: invalid duration "abc"' } },
    ],
  ]
  for (const [text, detail] of cases) {
    const { lines, code } = mustExit({ argv: [`--auth-token=${text}`] })
    const fatal: DeferredLogLine = {
      level: 'fatal',
      message: 'discovery failed',
      fields: { error: INVALID, event: 'start-failed' },
    }
    t.same(lines.slice(-3), [detail, refusal, fatal], text)
    t.equal(code, 1)
  }
})

t.test('unknown options of signed tokens only cause warnings', async (t) => {
  const lines: DeferredLogLine[] = []
  t.equal(parseAuthToken('jwt,foo=x,bar=y,sign-method=ES256', lines).ok, true)
  t.same(lines, [{ level: 'warn', message: 'unknown JWT options', fields: { keys: ['bar', 'foo'] } }])
})

t.test('parses --bcrypt-cost and --auth-token-ttl', async (t) => {
  const costs = ['3', '4', '31', '32', '0', '18446744073709551615'].map(
    (cost) => mustRun({ argv: [`--bcrypt-cost=${cost}`] }).config.bcryptCost,
  )
  t.same(costs, [10, 4, 31, 10, 10, 10])
  t.equal(mustRun({ argv: ['--auth-token-ttl=0x10'] }).config.flags['auth-token-ttl'], 16)
  t.equal(load({ argv: ['--auth-token-ttl=-1'] }).kind, 'exit')
})

t.test("any text gives a configuration or etcd's error", async (t) => {
  const next = seededRandom().fraction
  const pieces = [
    'jwt',
    'simple',
    ',',
    ',',
    '=',
    '=',
    'ttl',
    '5m',
    'sign-method',
    'pub-key',
    '\0',
    'é',
    '-',
    '9'.repeat(30),
  ]
  for (let i = 0; i < 5000; i++) {
    const count = Math.floor(next() * 12)
    const text = Array.from({ length: count }, () => pieces[Math.floor(next() * pieces.length)]).join('')
    const result = parseAuthToken(text, [])
    const [kind = '', ...options] = text.split(',')
    if (result.ok) {
      const isWhole =
        (result.value.kind === 'none' ? '' : result.value.kind) === kind &&
        options.every((option) => option.split('=').length === 2)
      if (!t.ok(isWhole, JSON.stringify(text))) return
    } else if (!t.equal(result.error, INVALID)) return
  }
})
