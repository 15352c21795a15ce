import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { type Key, escapeKey, keyOf, unescapeKey } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { KEY_BYTES_MAX, keyText } from './key-text.ts'
import { type AuditLine, rangeContainsKey, parseLine, touchesPrefix } from './line.ts'
import { readLogs } from './read-files.ts'
import { type AuditQuery, formatAuditLine, matchesAuditQuery } from './search.ts'

const random = seededRandom()
const lineAt = (ms: number): AuditLine => ({
  time: new Date(ms).toISOString(),
  member: 'm',
  call: 'Txn',
  user: 'ann',
  certificate: 'api',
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
  const found = (query: (key: Key) => AuditQuery): Key[] =>
    keys.filter((key) => matchesAuditQuery(lineAt(5), query(key)))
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
  for (const query of [{ user: 'ann' }, { user: 'api' }, { sinceMs: 5, untilMs: 5 }])
    t.ok(matchesAuditQuery(lineAt(5), query))
  for (const query of [{ user: 'an' }, { sinceMs: 6 }, { untilMs: 4 }]) t.notOk(matchesAuditQuery(lineAt(5), query))
})

t.test('a changed line is skipped or shown as printable text', async (t) => {
  const values = [null, 1, [], {}, [null], undefined, '%', '\x1b[2J\n\x9b\u202e']
  const change = (name: string, value: unknown): unknown =>
    name !== '' && random.below(12) === 0 ? structuredClone(values[random.below(values.length)]) : value
  const lines = Array.from({ length: 3000 }, () => parseLine(JSON.stringify(lineAt(0), change)) ?? []).flat()
  const shown = lines
    .filter((line) => matchesAuditQuery(line, { prefix: 'c' as Key }))
    .map((line) => formatAuditLine(line, {}))
  t.ok(shown.length > 300 && lines.length < 2700)
  t.match(shown.join(''), /^[ -~]+$/)
})

t.test('merges logs with their rotated files, each line once, however they were saved', async (t) => {
  const directory = temporaryDirectory(t)
  const text = (...times: number[]): string => times.map((ms) => `${JSON.stringify(lineAt(ms))} \r\n`).join('')
  const files = {
    'a-2026-01-01T00-00-00.000.log.gz': gzipSync(text(0)).subarray(0, 12),
    'a-2026-01-02T00-00-00.000.log.gz': gzipSync(text(1)),
    'a-2026-01-03T00-00-00.000.log.gz': gzipSync(text(3)),
    'a-2026-01-03T00-00-00.000.log': text(3),
    'a.log': `\ufeff${text(5)}\n{"ti\n${text(6).trim()}`,
    'b.log': Buffer.from(`\ufeff${text(2, 4)}`, 'utf16le'),
  }
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content)
  for (const names of [['a.log', 'b.log'], Object.keys(files)]) {
    const times: number[] = []
    const losses: string[] = []
    const options = { isWanted: () => true, onLoss: (loss: string) => losses.push(loss) }
    for await (const { time } of readLogs(
      names.map((name) => join(directory, name)),
      options,
    ))
      times.push(Date.parse(time))
    t.same(times, [1, 2, 3, 4, 5, 6])
    t.match(losses.join('\n'), /^.*gz: damaged after line 0.*\n.*a.log:3: skipped a damaged line$/)
  }
})

t.test('a search finds every line with a cut key, and tells single ones apart by their hashes', async (t) => {
  const draw = (): Key => {
    const tail = Array.from({ length: random.below(5) }, () => random.pick(['a', '%', '~', '\xff']))
    return (random.pick(['a', 'b']).repeat(KEY_BYTES_MAX - 2) + tail.join('')) as Key
  }
  const wrong: string[] = []
  for (let i = 0; i < 4000; i++) {
    const [key, end, wanted] = [draw(), random.chance(50) ? draw() : ('' as Key), draw()]
    const line = {
      time: lineAt(0).time,
      member: 'm',
      call: 'Range',
      keys: [{ op: 'get', key: keyText(key), end: keyText(end) }],
    }
    const isDecided = wanted.length < KEY_BYTES_MAX || Math.max(key.length, end.length) <= KEY_BYTES_MAX
    for (const [query, expected, isExact] of [
      [{ key: wanted }, rangeContainsKey(key, end, wanted), isDecided || end === ''],
      [{ prefix: wanted }, touchesPrefix(key, end, wanted), isDecided],
    ] as const) {
      if ((expected || isExact) && matchesAuditQuery(line, query) !== expected)
        wrong.push(
          JSON.stringify([Object.keys(query), ...[key, end, wanted].map((one) => one.slice(KEY_BYTES_MAX - 3))]),
        )
    }
  }
  t.same(wrong, [])
})

/** Returns the lines with the numbers `[from, to)`; three share a millisecond. */
const numbered = (from: number, to: number): string =>
  Array.from(
    { length: to - from },
    (_, i) => `${JSON.stringify({ ...lineAt(Math.floor((from + i) / 3)), seq: from + i })}\n`,
  ).join('')

t.test("reads logrotate's files in order and each line once, whatever their names", async (t) => {
  const names = [
    ...['a.log.1', 'a.log.2', 'a.log.10', 'a.3.log', 'a.log-20260131', 'a.log-2026-01-30', 'a.log-20260131-1769882400'],
    ...['a-20260129.log', 'a-2026-01-02T00-00-00.000.log', 'a-2026-01-01T00-00-00.000.log.1'],
  ]
  for (let round = 0; round < 4; round++) {
    const directory = temporaryDirectory(t)
    const files = new Map<string, string | Buffer>()
    let count = 0
    for (const left = [...names]; left.length > 0;) {
      const [name] = left.splice(random.below(left.length), 1) as [string]
      const text = numbered(count, (count += 1 + random.below(4)))
      const form = random.pick(['plain', 'compressed', 'both'])
      if (form !== 'compressed') files.set(name, text)
      if (form !== 'plain') files.set(`${name}.gz`, gzipSync(text))
    }
    // `copytruncate` has copied the current file, which has grown since.
    files.set('a.log.0', numbered(count, count + 2)).set('a.log', numbered(count, (count += 4)))
    files.set('a.log.11.xz', '')
    for (const [name, content] of files) writeFileSync(join(directory, name), content)
    for (const other of ['a-2.log', 'ab.log.1', 'a.log.bak']) writeFileSync(join(directory, other), numbered(99, 100))
    for (const named of [['a.log'], [...files.keys()]]) {
      const [found, losses]: [unknown[], string[]] = [[], []]
      const paths = named.map((name) => join(directory, name))
      for await (const { seq } of readLogs(paths, { isWanted: () => true, onLoss: (loss) => losses.push(loss) }))
        found.push(seq)
      t.same(found, [...Array(count).keys()])
      t.same(losses, [`${join(directory, 'a.log.11.xz')}: skipped, because only gzip can be read`])
    }
  }
})

t.test('a rotation during the search hides and repeats nothing', async (t) => {
  const log = join(temporaryDirectory(t), 'a.log')
  const names = [`${log}.3`, `${log}.2`, `${log}.1`, log]
  for (let i = 0; i < 3; i++) writeFileSync(names[i + 1]!, numbered(6 * i, 6 * i + 6))
  const found: unknown[] = []
  for await (const { seq } of readLogs([log], { isWanted: () => true, onLoss: (loss) => found.push(loss) })) {
    if (found.push(seq) === 1) for (let i = 0; i < 3; i++) renameSync(names[i + 1]!, names[i]!)
  }
  t.same(found, [...Array(18).keys()])
})
