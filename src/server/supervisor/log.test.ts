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
