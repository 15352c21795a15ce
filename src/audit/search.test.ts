import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { type Key, escapeKey, keyOf, unescapeKey } from '../base/index.js'
import { seededRandom } from '../base/testing.js'
import { temporaryFolder } from '../host/testing.js'
import { type AuditLine, parseLine } from './line.js'
import { readLogs } from './read-files.js'
import { type Query, lineText, matches } from './search.js'

const random = seededRandom()
const lineAt = (ms: number): AuditLine => ({
  ...{ time: new Date(ms).toISOString(), member: 'm', call: 'Txn', user: 'ann', certificate: 'api' },
  keys: [
    { op: 'delete', key: 'bb', end: 'd' },
    { op: 'get', key: '%F0', end: '%00' },
  ],
  deleted: ['c%00'],
})

t.test('any key survives a line', async (t) => {
  const keys = Array.from({ length: 3000 }, (_, i) =>
    keyOf(Uint8Array.from({ length: i % 7 }, () => random.below(256))),
  )
  t.same(
    keys.filter((key) => unescapeKey(JSON.parse(`"${escapeKey(key)}"`) as string) !== key),
    [],
  )
  t.match(keys.map(escapeKey).join(''), /^[ -~]+$/)
})

t.test('queries', async (t) => {
  const keys = ['b', 'bb', 'c', 'c\0', 'd', '\xff'] as Key[]
  const found = (query: (key: Key) => Query): Key[] => keys.filter((key) => matches(lineAt(5), query(key)))
  t.same(
    found((key) => ({ key })),
    ['bb', 'c', 'c\0', '\xff'],
  )
  t.same(
    found((prefix) => ({ prefix })),
    ['b', 'bb', 'c', 'c\0', '\xff'],
  )
  t.same(
    found((key) => ({ key, deleted: true })),
    ['c\0'],
  )
  for (const query of [{ user: 'ann' }, { user: 'api' }, { sinceMs: 5, untilMs: 5 }]) t.ok(matches(lineAt(5), query))
  for (const query of [{ user: 'an' }, { sinceMs: 6 }, { untilMs: 4 }]) t.notOk(matches(lineAt(5), query))
})

t.test('a changed line is skipped or shown as printable text', async (t) => {
  const values = [null, 1, [], {}, [null], undefined, '%', '\x1b[2J\n\x9b\u202e']
  const change = (name: string, value: unknown): unknown =>
    name !== '' && random.below(12) === 0 ? structuredClone(values[random.below(values.length)]) : value
  const lines = Array.from({ length: 3000 }, () => parseLine(JSON.stringify(lineAt(0), change)) ?? []).flat()
  const shown = lines.filter((line) => matches(line, { prefix: 'c' as Key })).map((line) => lineText(line, {}))
  t.ok(shown.length > 300 && lines.length < 2700)
  t.match(shown.join(''), /^[ -~]+$/)
})

t.test('merges logs with their rotated files, each line once, however they were saved', async (t) => {
  const folder = temporaryFolder(t)
  const text = (...times: number[]): string => times.map((ms) => `${JSON.stringify(lineAt(ms))} \r\n`).join('')
  const files = {
    'a-2026-01-01T00-00-00.000.log.gz': gzipSync(text(0)).subarray(0, 12),
    'a-2026-01-02T00-00-00.000.log.gz': gzipSync(text(1)),
    'a-2026-01-03T00-00-00.000.log.gz': gzipSync(text(3)),
    'a-2026-01-03T00-00-00.000.log': text(3),
    'a.log': `\ufeff${text(5)}\n{"ti\n${text(6).trim()}`,
    'b.log': Buffer.from(`\ufeff${text(2, 4)}`, 'utf16le'),
  }
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content)
  for (const names of [['a.log', 'b.log'], Object.keys(files)]) {
    const times: number[] = []
    const losses: string[] = []
    const options = { isWanted: () => true, onLoss: (loss: string) => losses.push(loss) }
    for await (const { time } of readLogs(
      names.map((name) => join(folder, name)),
      options,
    ))
      times.push(Date.parse(time))
    t.same(times, [1, 2, 3, 4, 5, 6])
    t.match(losses.join('\n'), /^.*gz: damaged after line 0.*\n.*a.log:3: skipped a damaged line$/)
  }
})
