// The audit log with a full disk, a slow or absent reader, a crash, and bad input. Writes of clients continue
// throughout.
import { once } from 'node:events'
import { appendFileSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { type Socket, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { containing, matches, rejects } from '#support/match.ts'
import { HEALTHY, Machine, missingMachines } from '../../docs/machine.ts'
import { AuditFile, auditLinesIn } from '../../support/audit-log.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { waitFor } from '../../support/wait.ts'
import { type StartOptions, Workbench } from '../../support/workbench.ts'

const SMALL = '--quorate-audit-buffer-bytes=131072'
/** A binary key that makes a line of 3 KiB. */
const LONG = '\x01'.repeat(1024)
const workbench = new Workbench(t)
const show = (...args: string[]) => quorateCommand(workbench, ['audit', 'show', ...args])

async function start(options: StartOptions) {
  const server = await workbench.start('quorate', options)
  const client = workbench.own(new GrpcClient(server.endpoint))
  let puts = 0
  const put = async (key: string): Promise<void> => {
    await client.call('KV/Put', { key: Buffer.from(key) })
    puts++
  }
  const metric = async (name: string): Promise<number> => {
    const page = await (await fetch(`${server.url}/metrics`)).text()
    return Number(new RegExp(`^${name} (.*)`, 'm').exec(page)![1])
  }
  const dropped = (): Promise<number> => metric('quorate_audit_dropped_lines_total')
  const drained = () => waitFor('empty buffer', async () => (await metric('quorate_audit_buffered_bytes')) === 0)
  /** Writes until 20 lines in a row are dropped. */
  const overflow = async (): Promise<void> => {
    for (let before = -Infinity; (await dropped()) - before !== 20;) {
      before = await dropped()
      await Promise.all(Array.from({ length: 20 }, () => put(LONG)))
    }
  }
  /** Checks that each put has its line or was counted. */
  const mustAddUp = async (t: Test, text: () => string): Promise<void> => {
    await drained()
    await put('last')
    await waitFor('last line', () => /"last".*\n/.test(text()))
    const lines = auditLinesIn(text())
    const told = lines.reduce((sum, line) => sum + Number(line['dropped'] ?? 0), 0)
    t.equal(told, await dropped(), `the log and the metric report ${told} dropped lines`)
    t.equal(lines.filter(({ call }) => call === 'Put').length + told, puts, `all ${puts} puts are accounted for`)
    t.match(server.log, /dropped audit lines/)
  }
  return { server, client, put, metric, drained, overflow, mustAddUp }
}

t.test('a full disk', { skip: missingMachines('etcdctl', 'curl') }, async (t) => {
  const machine = await Machine.start(new Workbench(t))
  // The space ends in the middle of the second line.
  await machine.run(
    'cd /var/lib; mkdir disk; mount -t tmpfs -o size=1024k none disk; head -c 1020k /dev/zero >disk/other',
  )
  await machine.begin(`cd /var/lib; quorate --quorate-audit-output=disk/audit.log ${SMALL} 2>server.log`)
  const until = (condition: string): string => `until ${condition}; do sleep 0.1; done`
  const printed = await machine.run(`cd /var/lib
    ${HEALTHY}
    for i in $(seq 50); do etcdctl put "$(printf '%1024s' | tr ' ' %)" v; done
    ${until("grep 'failed to write the audit log.*ENOSPC' server.log")}
    rm disk/other
    ${until('grep AuditGap disk/audit.log')}
    quorate audit show --key=none disk/audit.log 2>&1
    curl -s 127.0.0.1:2379/metrics | grep ^quorate_audit`)
  const lines = auditLinesIn(await machine.run('cat /var/lib/disk/audit.log'))
  const dropped = 50 - lines.filter(({ call }) => call === 'Put').length
  t.equal(printed.match(/^OK$/gm)?.length, 50, 'every put succeeded')
  matches(t, lines.at(-1), { call: 'AuditGap', dropped }, `no line is torn, and ${dropped} are reported as dropped`)
  t.match(printed, containing(`: ${dropped} lines were dropped from`))
  t.match(printed, containing(`quorate_audit_dropped_lines_total ${dropped}\n`))
})

for (const scheme of ['unix', 'tcp']) {
  t.test(`a reader on ${scheme} that is absent, stalls and reconnects`, async (t) => {
    const [path, port] = [`${workbench.directory()}/s`, await freePort()]
    const output = scheme === 'unix' ? `unix://${path}` : `tcp://127.0.0.1:${port}`
    const { server, put, metric, drained, overflow, mustAddUp } = await start({
      flags: [`--quorate-audit-output=${output}`, SMALL],
    })
    await put('early')
    await waitFor('warning', () => /failed to write the audit log.*(ENOENT|ECONNREFUSED)/.test(server.log))
    await overflow()
    t.ok((await metric('quorate_audit_buffered_bytes')) > LONG.length, 'lines wait for a reader')
    let text = ''
    const sockets: Socket[] = []
    const reader = createServer((socket) => sockets.push(socket.on('data', (chunk) => (text += chunk.toString()))))
    t.teardown(() => sockets.forEach((socket) => socket.destroy()))
    workbench.own(reader).listen(scheme === 'unix' ? { path } : { host: '127.0.0.1', port })
    await waitFor('line that waited for the reader', () => text.includes('"early"'))
    await drained()
    sockets[0]!.pause()
    await overflow()
    sockets[0]!.resume()
    await mustAddUp(t, () => text)

    await once(sockets[0]!.end(), 'close')
    await put('again')
    await waitFor('line on a new connection', () => text.includes('"again"'))
    sockets[1]!.pause()
    await overflow()
    t.not((await server.terminate()).signal, 'SIGKILL', 'a stalled reader does not prevent a stop')
  })
}

t.test('rotation, a deleted file, and a crash that tears a line', async (t) => {
  const directory = workbench.directory()
  const audit = new AuditFile(directory)
  const flags = [audit.flag, '--quorate-audit-rotation={"maxsize":1,"compress":true}', '--backend-batch-interval=1h']
  const { server, client, put, drained } = await start({ flags })
  rmSync(audit.path)
  await put('x')
  for (let i = 0; i < 40; i++) await Promise.all(Array.from({ length: 20 }, () => put(LONG)))
  await waitFor('rotated files', () => readdirSync(directory).filter((name) => name.endsWith('.gz')).length >= 2)
  await client.call('KV/DeleteRange', { key: Buffer.from('x') })
  await drained()
  await server.kill()
  appendFileSync(audit.path, '{"time":"20')
  await server.restart()
  await workbench.own(new GrpcClient(server.endpoint)).call('KV/Put', { key: Buffer.from('x') })
  await server.terminate()
  const { stdout, stderr, code } = await show('--key=x', audit.path)
  t.match(stdout, /^.* Put .*\n.* DeleteRange via=grpc .*\n.* DeleteRange via=log .*replayed=true .*\n.* Put .*\n$/)
  t.match(stderr, /^Warning: .*audit.log:\d+: skipped a damaged line\n$/)
  t.equal(code, 0)
})

t.test('refused calls without a login do not rotate a deletion away', async (t) => {
  const audit = new AuditFile(workbench.directory())
  const flags = [audit.flag, '--quorate-audit-rotation={"maxsize":1,"maxbackups":1}', '--bcrypt-cost=4']
  const { server, client, put, metric } = await start({ flags })
  const key = 'k'.repeat(5000)
  for (const ending of ['a', 'b']) await put(key + ending)
  await client.call('KV/DeleteRange', { key: Buffer.from(`${key}a`) })
  await client.call('Auth/UserAdd', { name: 'root', password: 'r' })
  await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await client.call('Auth/AuthEnable')
  const range = { key: Buffer.from(LONG + LONG), range_end: Buffer.from(LONG + LONG) }
  for (let i = 0; i < 20; i++) await Promise.all(Array.from({ length: 25 }, () => client.attempt('KV/Range', range)))
  const omitted = await metric('quorate_audit_omitted_refusals_total')
  const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'r' })
  await client.attempt('Auth/RoleDelete', { role: 'none' }, { metadata: { token } })
  await server.terminate()
  const lines = auditLinesIn(audit.text)
  t.equal(lines.filter(({ outcome }) => outcome === 'denied').length + omitted, 500)
  matches(
    t,
    lines.filter(({ call }) => call === 'RoleDelete'),
    [{ user: 'root', outcome: 'failed' }],
  )
  const { stdout, stderr } = await show(`--key=${key}a`, audit.path)
  t.match(stdout, /^.* Put .*\n.* DeleteRange .* deleted="k{1024}%~5001:[\da-f]{64}"\n$/)
  t.match(stderr, /^Warning: .*: \d+ refused calls got no line from /)
})

t.test('invalid input is refused with its cause', async (t) => {
  const directory = workbench.directory()
  symlinkSync('other', `${directory}/link`)
  for (const [path, cause] of [
    ['none/a.log', /open the audit log.*ENOENT/],
    ['link', /not a regular file/],
  ] as const) {
    await rejects(t, workbench.start('quorate', { flags: [`--quorate-audit-output=${directory}/${path}`] }), cause)
  }
  for (const [args, stderr] of [
    [[], /name the audit file/],
    [[directory], /is a directory/],
    [[`${directory}/none`], /none: no such file/],
    [['--since=yesterday'], /is not a time with a zone.* an age such as 2h/],
    [['--since=1h', '--until=2h'], /is after/],
    [['--escaped', '--key=%4'], /two hex digits/],
    [['--key='], /is empty/],
  ] as const) {
    const result = await show(...args)
    matches(t, result.stderr, stderr)
    t.not(result.code, 0)
  }
})
