// get, put, del, watch, history and top, as a user runs them.
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { findTool, missing } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Operator } from './support.ts'

const PATIENT = { timeoutMs: 60_000 }
const HOSTILE = '\x1b]0;x\x07\x1b[2J\u202e\r'

t.test('get, put, del and watch print what etcdctl prints', { skip: missing('etcdctl 3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const [ours, theirs] = await Promise.all([workbench.start('quorate'), workbench.start('quorate')])
  const operator = new Operator(workbench, ours.endpoint)
  const etcdctl = (args: readonly string[]) =>
    workbench.spawn(findTool('etcdctl', '3.7')!, [`--endpoints=${theirs.endpoint}`, '--dial-timeout=20s', ...args], {
      env: cleanEnvironment(),
    })
  const both = (line: string) => {
    const args = line.split(' ').map((word) => (word === "''" ? '' : word))
    return [operator.spawn(args), etcdctl(args)] as const
  }
  const watches = ['watch --prefix a --prev-kv --rev 1', 'watch a1 a3 -w json --prev-kv --rev 1'].map(both)
  for (const { url } of [ours, theirs]) {
    await fetch(`${url}/v3/lease/grant`, { method: 'POST', body: '{"ID": 255, "TTL": 600}' })
    const metrics = async (): Promise<string> => (await fetch(`${url}/metrics`)).text()
    await waitFor('the watchers', async () => (await metrics()).includes('mvcc_watcher_total 2\n'), PATIENT)
  }
  for (const line of [
    ...[
      'put a1 one',
      'put a2',
      `put a3 ${HOSTILE} --lease=ff`,
      'put a1 uno --prev-kv',
      "put b '' -w json",
      'put -- c -1',
    ],
    ...['put a1 eins --prev-kv -w json', 'put a1 x --lease=1', 'put a1 x --lease=xyz', "put '' x"],
    ...[
      'get a1',
      'get none',
      'get a1 a3',
      'get a --prefix -w json --limit 2',
      "get '' --prefix --keys-only",
      'get a1 --rev 2',
    ],
    ...['get a2 --from-key --print-value-only', 'get a --prefix --sort-by=modify --order=descend --consistency=s'],
    ...['get a1 --rev 99', 'get', 'get a b --prefix', 'get a --order=up'],
    ...['del none', 'del a1 --prev-kv', 'del b --from-key -w json --prev-kv', 'del a --prefix'],
  ]) {
    const results = await Promise.all(
      both(line).map(async (child) => {
        child.endInput('from\nstdin')
        const { code } = await child.exited
        return { code, stdout: child.stdout, error: /^Error: (etcdserver.*)/m.exec(child.stderr)?.[1] }
      }),
    )
    t.strictSame(results[0], results[1], JSON.stringify(line))
  }
  for (const [own, reference] of watches) {
    // The last change deletes a2.
    await waitFor('the last event', () => /DELETE\na2\n|"type":1,"kv":{"key":"YTI="/.test(reference.stdout), PATIENT)
    await waitFor('equal events', () => own.stdout === reference.stdout, {
      detail: () => `${own.stdout}\n${reference.stdout}`,
    })
  }
})

t.test('watch resumes after a restart without a gap or a repeat, and ends at a compaction', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const operator = new Operator(workbench, server.endpoint)
  const client = await operator.connect()
  await client.put('k', '1')
  const watch = operator.spawn(['watch', 'k', '--rev=1'])
  await waitFor('an event', () => watch.stdout.includes('1\n'), PATIENT)
  watch.signal('SIGSTOP')
  await server.kill()
  await server.restart()
  await client.get('k')
  const { revision } = await client.put('k', '2')
  watch.signal('SIGCONT')
  await waitFor('the next event', () => watch.stdout.includes('2\n'), { ...PATIENT, detail: () => watch.stderr })
  t.equal(watch.stdout, 'PUT\nk\n1\nPUT\nk\n2\n')
  t.equal(await operator.run('get', 'k', '--count-only'), '1\n')
  await client.compact(revision)
  matches(t, await operator.attempt('watch', 'k', '--rev=1'), { code: 5, stderr: /has been compacted/ })
})

t.test('history shows changes and their authors, back to the compaction', async (t) => {
  const workbench = new Workbench(t)
  const audit = join(workbench.directory(), 'audit.log')
  const server = await workbench.start('quorate', { flags: [`--quorate-audit-output=${audit}`] })
  const operator = new Operator(workbench, server.endpoint)
  const client = await operator.connect()
  const put = (value: string, agent: string) =>
    fetch(`${server.url}/v3/kv/put`, {
      method: 'POST',
      headers: { 'user-agent': agent },
      body: JSON.stringify({ key: btoa('k'), value: btoa(value) }),
    })
  await put('a: 1\nb: 1', 'first')
  await put('a: 1\nb: 2', 'second')
  await client.put('other', '')
  await client.deletePrefix('k')
  await put('\0', 'third')
  let text = ''
  await waitFor(
    'the audit lines',
    async () => (text = await operator.run('history', 'k', '--audit', audit)).includes('third'),
    PATIENT,
  )
  t.equal(
    text.replace(/\d{4}-\S+ | address=\S+|\/[\d.]+/g, ''),
    `revision 6: created, 1 byte\n  Put agent=third\n  (binary value)\n
revision 5: deleted\n  DeleteRange agent=grpc-node-js\n
revision 3: version 2, 9 bytes\n  Put agent=second\n   a: 1\n  -b: 1\n  +b: 2\n
revision 2: created, 9 bytes\n  Put agent=first\n  +a: 1\n  +b: 1\n\n`,
  )
  t.match(
    await operator.run('history', 'k', '--limit=2'),
    /^revision 6[^]*revision 5: deleted\n\nOlder revisions: --rev 3\n$/,
  )
  t.same(await operator.json('history', 'k', '--rev=4', '--limit=1'), {
    revision: 3,
    deleted: false,
    version: 2,
    value: btoa('a: 1\nb: 2'),
  })
  await client.compact(4)
  t.match(
    await operator.run('history', 'k'),
    /revision 3: version 2, 9 bytes\n {2}\+a: 1\n {2}\+b: 2\n\nThe history before revision 4 is compacted/,
  )
  matches(t, await operator.attempt('history', 'none'), {
    code: 1,
    stderr: /none has no revisions; history before revision 4/,
  })
  matches(t, await operator.attempt('history', 'k', '--audit=/none/audit.log'), { code: 1, stderr: /\/none/ })
})

t.test('keys, values and user agents stay text in a terminal, and top redraws within its height', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const operator = new Operator(workbench, server.endpoint)
  const client = await operator.connect()
  const key = `/${HOSTILE}/k`
  for (let i = 0; i < 30; i++) await client.put(`/p${i}/k`, '')
  for (const value of ['', HOSTILE, HOSTILE]) await client.put(key, value)
  await client.put(Buffer.from('/\xff\x9b', 'latin1'), '')
  await fetch(`${server.url}/v3/kv/range`, {
    method: 'POST',
    headers: { 'user-agent': 'x\x9b2J' },
    body: JSON.stringify({ key: 'YQ==' }),
  })
  const shown = async (...args: string[]): Promise<string> => {
    const child = operator.spawn(args, 24)
    t.equal((await child.exited).code, 0, child.stderr)
    t.notMatch(child.stdout.replaceAll('\n', ''), /\p{C}/u, args[0]!)
    return child.stdout
  }
  t.match(await shown('top', '--once', '--limit=50'), containing('/%1B]0;x%07%1B[2J%E2%80%AE%0D/k'))
  t.match(await shown('get', '--prefix', '/'), containing('\\x1B[2J'))
  t.match(await shown('du', '--limit=50'), containing('/%1B]0;x'))
  await shown('history', key)
  t.match(await shown('history', '--escaped', '/%FF%9B'), /created/)
  await shown('del', key, '--prev-kv')
  await shown('undelete', key)

  const top = operator.spawn(['top', '--interval=100ms'], 24)
  const frames = (): string[] => top.stdout.split('\x1b[H').slice(1)
  await waitFor('three frames', () => frames().length > 3, PATIENT)
  t.ok(frames()[1]!.includes('CALLS/S') && frames().every((frame) => frame.split('\n').length <= 24))
  await server.kill()
  await waitFor('the failure', () => frames().at(-1)!.includes('0 of 1 member'), PATIENT)
  await server.restart()
  await waitFor('the return', () => frames().at(-1)!.includes('1 of 1 member'), PATIENT)
  top.signal('SIGINT')
  t.equal((await top.exited).code, 0)
  t.ok(top.stdout.endsWith('\x1b[?25h\x1b[?1049l'), 'restores the screen and the cursor')
  for (const key of ['q', '\x03']) {
    const another = operator.spawn(['top'], 24)
    another.endInput(`x${key}`)
    t.equal((await another.exited).code, 0)
    t.ok(another.stdout.endsWith('\x1b[?25h\x1b[?1049l'), 'a key quits, and restores the screen')
    t.equal(another.stderr, 'raw=true;raw=false;')
  }
})

t.test('wrong arguments are refused before any connection', async (t) => {
  const operator = new Operator(new Workbench(t), '127.0.0.1:1')
  for (const line of [
    ...[
      'put a b c',
      'du a b',
      'du --depth=17',
      'du --escaped %z',
      'top x',
      'top --sort=size',
      'history',
      'history k --limit=0',
    ],
    ...[
      'undelete',
      'undelete k --deleted-at=9-3',
      'undelete k --to-time=1',
      'undelete k --namespace=shop',
      'undelete --prefix k --namespace=a/b',
      'undelete k --from=/tmp',
      'undelete k --deleted-at=1 --to-revision=1',
    ],
  ])
    matches(t, await operator.attempt(...line.split(' ')), { code: 128, stderr: /^Error: .*\n$/ }, line)
})
