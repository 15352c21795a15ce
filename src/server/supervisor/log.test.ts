import { Console } from 'node:console'
import { Writable } from 'node:stream'
import { pino } from 'pino'
import t from 'tap'
import { matches, throws } from '#support/match.js'
import { logTo, summarizeLogLine, parseServerLogLine } from './log.js'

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
  t.equal(shown('the data of this member is corrupt'), 'the data of this member is corrupt')
  for (const msg of [
    'replaced a lost file; keep clean-ups away from this directory',
    'replacing a member that lost its data',
    'set old data aside',
    'removed old data, which could not be kept',
    'set a damaged store aside; its state is made again from the log',
    'found hash mismatch',
    'request sent was ignored by remote peer due to cluster ID mismatch',
    'failed to sync the store',
    'failed to reclaim disk space',
    'failed to make room on the disk',
    'this member refuses calls until it is promoted; start the other members',
    'failed to write the audit log; its lines wait',
    'dropped audit lines',
    'failed to load changed keys of JWT tokens; the former ones stay in use',
    'failed to record the restore in the archive; the next start tries again',
  ])
    t.equal(shown(msg), msg)
  const unprotected = 'the witness does not protect this member'
  t.equal(shown(unprotected, { cause: 'no bucket' }), `${unprotected}: no bucket`)
  t.match(shown('slow fdatasync'), /disk of dataDir/)
  t.equal(
    shown('the disk is low', { remedy: 'disarm the alarm' }, 'error'),
    'the disk is low; free space on the disk of dataDir',
  )
  t.equal(
    shown('waiting', { task: 'end the alarm NOSPACE', why: 'member 1 has no room' }),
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
    '{"level":"fatal","ts":"t","msg":"discovery failed","error":"in use","remedy":"stop it"}',
  )
  t.equal(summarizeLogLine(line), 'in use; stop it')
  t.equal(parseServerLogLine('{"level":"warn","msg":"waiting"}').level, 'info')
  t.equal(
    parseServerLogLine('{"level":"warn","msg":"peer became inactive","error":"the member closes the link"}').level,
    'info',
  )
  t.equal(
    parseServerLogLine('{"level":"warn","msg":"peer became inactive","error":"Connection dropped"}').level,
    'warn',
  )
  for (const text of ['FATAL ERROR: out of memory', 'null', '5', '{"level":"x","msg":"m"}', '{"level":"warn"}'])
    t.same(parseServerLogLine(text), { level: 'error', message: text, fields: {} })
})
