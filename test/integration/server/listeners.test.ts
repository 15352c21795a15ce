// Every listener of every command binds the address that it is given, and no other: the kernel's table of sockets says
// so.
import { existsSync, readFileSync, readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { SUBCOMMANDS } from '#src/tools/cli/index.ts'
import { matches } from '#support/match.ts'
import { ProgramThread } from '../../support/own-etcdctl.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const URL = 'http://'
/** Flags that open a listener, with the text before the address, by command. */
const LISTENERS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '': {
    'listen-client-urls': URL,
    'listen-client-http-urls': URL,
    'listen-peer-urls': URL,
    'listen-metrics-urls': URL,
  },
  'backup run': { 'metrics-listen': '' },
  'gateway start': { 'listen-addr': '' },
  'grpc-proxy start': { 'listen-addr': '', 'metrics-addr': URL },
}
const LISTEN_STATE = '0A'
/** 127.0.0.1 in /proc/net/tcp of a little-endian machine. */
const LOOPBACK = '0100007F'

const workbench = new Workbench(t)

/** Returns the TCP addresses on which a process listens. Hosts other than 127.0.0.1 stay in the kernel's hex form. */
const listenersOf = (pid: number): string[] => {
  const files = readdirSync(`/proc/${pid}/fd`).map((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`)
    } catch {
      return '' // It was closed meanwhile.
    }
  })
  return ['/proc/net/tcp', '/proc/net/tcp6']
    .filter((path) => existsSync(path))
    .flatMap((path) => readFileSync(path, 'utf8').trim().split('\n').slice(1))
    .map((line) => line.trim().split(/ +/))
    .filter((fields) => fields[3] === LISTEN_STATE && files.includes(`socket:[${fields[9]}]`))
    .map((fields) => fields[1]!.replace(LOOPBACK, (host, at) => (at === 0 ? '127.0.0.1' : host)))
    .map((address) => address.replace(/\w+$/, (port) => String(parseInt(port, 16))))
}

t.test(
  'each listener binds the configured address',
  { skip: !existsSync('/proc/net/tcp') && 'needs /proc' },
  async (t) => {
    const { endpoint } = await workbench.start('quorate')
    for (const [command, flags] of Object.entries(LISTENERS)) {
      const addresses = await Promise.all(Object.keys(flags).map(async () => `127.0.0.1:${await freePort()}`))
      const args = Object.entries(flags).map(([name, prefix], i) => `--${name}=${prefix}${addresses[i]}`)
      const directory = join(workbench.directory(), 'data')
      if (command === '') args.push(`--data-dir=${directory}`, `--advertise-client-urls=${URL}${addresses[0]}`)
      else args.unshift(...command.split(' '), `--endpoints=${endpoint}`)
      if (command === 'backup run') args.push(`--to=${directory}`)
      const [program, first] = serverCommand('quorate')
      const child = workbench.spawn(program, [...first, ...args])
      await waitFor(`listeners of ${command}`, () => listenersOf(child.pid).length >= addresses.length, {
        detail: () => child.stderr,
      })
      t.same(listenersOf(child.pid).sort(), addresses.sort(), command || 'the server')
      await child.kill()
    }
  },
)

t.test('the table has every flag for a listener that the help of any command names', async (t) => {
  const found: Record<string, string[]> = {}
  const thread = workbench.own(new ProgramThread('quorate'))
  const read = async (command: string): Promise<void> => {
    const args = [...command.split(' ').filter(Boolean), '--help']
    const { stdout, stderr } = await (command === '' ? quorateCommand(workbench, args) : thread.run({ args }))
    const help = stdout + stderr
    const flags = [...help.matchAll(/^ +(?:-\w, )?--(listen-[\w-]*(?:urls|addr)|[\w-]+-(?:listen|addr))\b/gm)]
    if (flags.length > 0) found[command] = flags.map(([, name]) => name!).sort()
    const [, list = ''] = /Commands:\n(.*?)(?:\n\n|$)/s.exec(command === '' ? '' : help) ?? []
    for (const [, name] of list.matchAll(/^ {2}([a-z-]+) /gm)) await read(`${command} ${name}`)
  }
  for (const command of ['', ...Object.keys(SUBCOMMANDS)]) await read(command)
  t.same(found, Object.fromEntries(Object.entries(LISTENERS).map(([name, flags]) => [name, Object.keys(flags).sort()])))
})

t.test('the archiver refuses an address without a valid port', async (t) => {
  for (const address of ['127.0.0.1', '127.0.0.1:', '127.0.0.1:http', '127.0.0.1:65536']) {
    const args = ['backup', 'run', `--to=${workbench.directory()}`, `--endpoints=127.0.0.1:${await freePort()}`]
    const result = await quorateCommand(workbench, [...args, `--metrics-listen=${address}`])
    matches(t, result, { code: 128, stderr: /--metrics-listen: address 127\S+ (invalid|missing) port/ }, address)
  }
})
