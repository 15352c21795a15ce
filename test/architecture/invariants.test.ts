// A file whose header states an invariant asserts it, or names the test that checks it. Relations between
// modules that cannot import each other are checked here.
//
// Runs: computing
import { readFileSync, readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { assertAscending } from '#src/base/index.ts'
import { FAILOVER_DELAY_MS } from '#src/client/failover/probes.ts'
import { BRIEF_WAIT_MS } from '#src/member/inflight/brief-wait.ts'

const root = join(import.meta.dirname, '../..')

const filesIn = (directory: string): string[] =>
  readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'))
const tests = new Set([...filesIn('src'), ...filesIn('test')].map((path) => basename(path)))

t.test('each invariant of a header is asserted, or names tests that exist', async (t) => {
  for (const path of filesIn('src')) {
    const text = readFileSync(join(root, 'src', path), 'utf8')
    const header = /^(?:\/\/.*\n)*/.exec(text)![0]
    if (!/Invariants?:/.test(header)) continue
    const named = header.match(/[\w-]+\.test\.ts/g) ?? []
    t.ok(named.length > 0 ? named.every((name) => tests.has(name)) : text.includes('invariant('), path)
  }
  t.ok(t.count > 10, 'the headers are found')
})

t.test('a member ends its brief wait before the client suspects it', async (t) => {
  t.doesNotThrow(() => assertAscending({ BRIEF_WAIT_MS, FAILOVER_DELAY_MS }))
})
