import { Console } from 'node:console'
import { Writable } from 'node:stream'
import { pino } from 'pino'
import t from 'tap'
import { matches, throws } from '#support/match.ts'
import { logTo, summarizeLogLine, parseServerLogLine } from './log.ts'

const LINE = { level: 'warn', message: '100%s full', fields: { error: 'no\nspace' } } as const

function sink(): [Writable, string[]] {
  const texts: string[] = []
  return [new Writable({ write: (chunk, _, done) => void (texts.push(String(chunk)), done()) }), texts]
}

t.test('pino and console both get the message and the fields', async (t) => {
  const [stream, texts] = sink()
  logTo(pino(stream))(LINE)
  matches(t, JSON.parse(texts[0]!), { level: 40, msg: '100%s full', error: 'no\nspace' })
  logTo(new Console(stream))(LINE)
  t.equal(texts[1], "quorate: 100%s full { error: 'no\\nspace' }\n")
  throws(t, () => logTo('debug' as never), { name: 'TypeError' })
})

t.test("a logger like Nest's gets one text, at its own names for the levels", async (t) => {
  const calls: unknown[][] = []
  const method =
    (name: string) =>
    (message: unknown, ...others: unknown[]) =>
      void calls.push([name, message, ...others])
  const log = logTo({ log: method('log'), warn: method('warn'), error: method('error') })
  for (const level of ['debug', 'info', 'warn', 'fatal'] as const) log({ ...LINE, level })
  t.same(
    calls,
    ['log', 'warn', 'error'].map((name) => [name, 'quorate: 100%s full: no\nspace']),
  )
})

t.test('a warning of the server stays one only if the author of a service can act on it', async (t) => {
  const shown = (msg: string, fields = {}, level = 'warn'): string | undefined => {
    const line = parseServerLogLine(JSON.stringify({ level, msg, ...fields }))
    return line.level === 'info' ? undefined : summarizeLogLine(line)
  }
  for (const msg of ['request stats', 'apply request took too long', 'rejected connection', 'any future diagnostic'])
    t.equal(shown(msg), undefined, msg)
  t.equal(shown('something new', { remedy: 'do this' }), 'something new; do this')
  t.equal(shown('something new', {}, 'error'), 'something new')
  t.equal(shown('the data of this member is corrupt'), undefined, 'the words do not count')
  for (const event of ['data-at-risk', 'calls-refused', 'setting'])
    t.equal(shown('any words', { event, cause: 'no bucket' }), 'any words: no bucket')
  for (const event of ['waiting', 'health-check-failed', 'listener-failed'])
    t.equal(shown('any words', { event }, 'error'), undefined)
  for (const event of ['of a later release', 'constructor', 5]) t.equal(shown('any words', { event }), undefined)
  t.match(shown('any words', { event: 'slow-disk' }), /disk of dataDir/)
  t.equal(
    shown('any words', { event: 'disk-full', remedy: 'disarm the alarm' }, 'error'),
    'any words; free space on the disk of dataDir',
  )
  t.equal(
    shown('any words', { event: 'waiting', code: 'space-alarm', why: 'member 1 has no room' }),
    'writes are refused until every member has space: member 1 has no room',
  )
})

t.test('by default each warning goes to standard error once, as one line', async (t) => {
  const written = t.capture(process.stderr, 'write', () => true)
  const log = logTo(undefined)
  for (const line of [LINE, LINE, { ...LINE, level: 'info', message: 'other' } as const]) log(line)
  t.same(written.args(), [['quorate: 100%s full: no space\n']])
})

t.test('reads records of the server, and takes any other text for an error', async (t) => {
  const line = parseServerLogLine(
    '{"level":"fatal","ts":"t","msg":"discovery failed","error":"in use","remedy":"stop it","event":"start-failed"}',
  )
  t.equal(summarizeLogLine(line), 'in use; stop it')
  for (const text of ['FATAL ERROR: out of memory', 'null', '5', '{"level":"x","msg":"m"}', '{"level":"warn"}'])
    t.same(parseServerLogLine(text), { level: 'error', message: text, fields: {} })
})
