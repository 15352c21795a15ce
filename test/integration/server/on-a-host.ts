// What a host sees of a member's process. The npm package and the executable must both pass.
import { spawnSync } from 'node:child_process'
import { constants, readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { DatagramReceiver } from '#support/host/datagrams.ts'
import { containing, matches, rejects } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { expectOutput } from '../../support/log-check.ts'
import type { Command } from '../../support/program.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const WITHOUT_PROC = [
  'unshare',
  '--map-root-user',
  '--mount',
  'sh',
  '-c',
  'mount -t tmpfs none /proc && exec "$@"',
  '-',
] as const
const missingNamespaces = (): string | false =>
  spawnSync(WITHOUT_PROC[0], [...WITHOUT_PROC.slice(1), 'true']).status !== 0 &&
  'this machine allows no user namespaces'

/** Launches a single member. */
export async function launch(t: Test, command: Command, extra: readonly string[] = []): Promise<ClusterMember> {
  const cluster = await new Workbench(t).makeCluster({ size: 1 })
  const member = cluster.members[0]!
  member.launch({ initialCluster: cluster.initialCluster(), command, extra })
  return member
}

export async function start(t: Test, command: Command, extra?: readonly string[]): Promise<ClusterMember> {
  const member = await launch(t, command, extra)
  await member.ready()
  return member
}

export const put = async ({ clientUrl }: ClusterMember): Promise<number> =>
  (await fetch(`${clientUrl}/v3/kv/put`, { method: 'POST', body: '{"key":"YQ=="}' })).status

const procFile = ({ pid }: ClusterMember, name: string): string => readFileSync(`/proc/${pid}/${name}`, 'utf8')

export function testOnAHost(t: Test, program: Command): void {
  const skip = process.platform !== 'linux' && 'it needs Linux'

  void t.test('ps shows the name etcd and the flags, and a hang-up ends it', { skip }, async (t) => {
    const member = await start(t, program)
    t.equal(procFile(member, 'comm'), 'etcd\n')
    t.match(
      procFile(member, 'cmdline').replaceAll('\0', ' '),
      containing(`etcd --name ${member.name} --data-dir ${member.dataDir} `),
    )
    member.signal('SIGHUP')
    await waitFor('the end', () => !member.running)
  })

  void t.test('the pipe of its log stays blocking for the programs that share it', { skip }, async (t) => {
    const member = await start(t, program, ['--log-outputs=stdout,stderr'])
    t.equal(await put(member), 200)
    for (const fd of [1, 2])
      t.equal(parseInt(/flags:\s+(\d+)/.exec(procFile(member, `fdinfo/${fd}`))![1]!, 8) & constants.O_NONBLOCK, 0)
  })

  void t.test('under nohup it survives a hang-up', { skip }, async (t) => {
    const member = await start(t, ['nohup', ...program])
    member.signal('SIGHUP')
    t.equal(await put(member), 200)
    matches(t, await member.terminate(), { signal: 'SIGTERM' })
  })

  void t.test('the process itself tells systemd that it is ready', { skip }, async (t) => {
    const path = join(new Workbench(t).directory(), 'notify')
    const systemd = new DatagramReceiver(t, path)
    // No other program can be found to do it.
    const member = await start(t, ['env', `NOTIFY_SOCKET=${path}`, 'PATH=/missing', ...program])
    await waitFor('the notification', () => /(successfully notified|failed to notify)/.test(member.log))
    t.same(systemd.take(), ['READY=1'])
  })

  void t.test('a SIGUSR1 at the first moment leaves no debugger', { skip }, async (t) => {
    expectOutput(t, /^(Debugger (listening|ending)|For help, see)|reserved while debugging|--trace-warnings/)
    const member = await launch(t, ['env', 'NODE_OPTIONS=--inspect-port=127.0.0.1:0', ...program])
    const catches = (): boolean => (BigInt(`0x${/SigCgt:\s+(\w+)/.exec(procFile(member, 'status'))![1]}`) & 512n) !== 0n
    await waitFor('a handler', catches, { intervalMs: 1 })
    member.signal('SIGUSR1')
    await member.ready()
    const port = /Debugger listening on ws:\/\/127\.0\.0\.1:(\d+)/.exec(member.log)?.[1]
    if (port === undefined) t.equal(await put(member), 200)
    else await rejects(t, fetch(`http://127.0.0.1:${port}/json`), { cause: { code: 'ECONNREFUSED' } })
  })

  void t.test('a home that is the data directory holds only member/', { skip }, async (t) => {
    const home = new Workbench(t).directory()
    const member = await start(t, ['env', '-u', 'XDG_CACHE_HOME', `HOME=${home}`, ...program], [`--data-dir=${home}`])
    await member.terminate()
    t.same(readdirSync(home), ['member'])
  })

  void t.test('it serves although its rotated log cannot be created', { skip }, async (t) => {
    expectOutput(t, /^write error: /)
    const flags = ['--enable-log-rotation', '--log-outputs=stdout,/dev/null/etcd.log']
    const member = await start(t, program, flags)
    t.match(member.log, /^write error: .*\/dev\/null/m)
    t.equal(await put(member), 200)
  })

  void t.test('without /proc it serves, with metrics', { skip: skip || missingNamespaces() }, async (t) => {
    const member = await start(t, [...WITHOUT_PROC, ...program])
    t.equal(await put(member), 200)
    t.match(await (await fetch(`${member.clientUrl}/metrics`)).text(), /^process_resident_memory_bytes [1-9]/m)
    t.match(await (await fetch(`${member.clientUrl}/debug/vars`)).text(), /"heapUsed":\s*[1-9]/)
  })

  void t.test('its locks keep other programs from its log', { skip: skip || missing('flock') }, async (t) => {
    const member = await start(t, program)
    const log = join(member.dataDir, 'member/wal')
    const segment = join(
      log,
      readdirSync(log).find((name) => name.endsWith('.wal'))!,
    )
    const tryLock = (): number | null => spawnSync(mustFindTool('flock'), ['--nonblock', segment, 'true']).status
    t.equal(tryLock(), 1)
    await member.terminate()
    t.equal(tryLock(), 0)
  })
}
