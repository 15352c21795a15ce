// Public names that running programs show: commands with their flags and exit codes, routes, metrics with the values of
// their labels, and JSON that has no precise type.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ETCDCTL_FLAGS } from '#src/tools/cli/common/etcdctl.js'
import { SUBCOMMANDS } from '#src/tools/cli/index.js'
import type { Child } from '../../support/child.js'
import { freePort } from '../../support/ports.js'
import { ProgramThread } from '../../support/own-etcdctl.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { type Server, serverCommand } from '../../support/server.js'
import { waitFor } from '../../support/wait.js'
import type { Workbench } from '../../support/workbench.js'

/** Labels whose values are IDs, versions, numbers or the operator's own words, or depend on the timing. */
const OPEN_LABEL = /^(Local|Remote|To|From|id|server_id|rule|le|commit|.*version|success|status)$/
/** Metrics whose labels have the same values as those of `grpc_server_handled_total`. */
const REPEATING = /^grpc_(?!server_handled_total)/

const LIMITS = `
keys: { prefix: k, bytes: { soft: 1MiB, hard: 2MiB }, keys: { hard: 1000 }, writes-per-second: { hard: 1000 } }
users: { user: '*', requests-per-second: { hard: 100000 } }
`

/** Wrong uses, whose exit codes scripts can rely on. None of them connects or listens. */
const MISUSES = [
  '--no-such-flag',
  '--log-level=none',
  'no-such-command',
  'get --no-such-flag',
  'get',
  'health --no-such-flag',
  'version -w none',
  'verify --data-dir=/dev/null',
]

/** `paths` are tried as routes. */
export async function namesOfPrograms(workbench: Workbench, paths: readonly string[]): Promise<string[]> {
  const programs = new Programs(workbench, paths)
  const parts = await Promise.all([
    programs.member(),
    oneByOne(Object.keys(SUBCOMMANDS), (command) => programs.help(command)),
    oneByOne(MISUSES, async (words) => [`exit ${(await quorateCommand(workbench, words.split(' '))).code} ${words}`]),
  ])
  return parts.flat()
}

class Programs {
  readonly #workbench: Workbench
  readonly #thread: ProgramThread
  readonly #paths: readonly string[]

  constructor(workbench: Workbench, paths: readonly string[]) {
    this.#workbench = workbench
    this.#thread = workbench.own(new ProgramThread('quorate'))
    // A prefix of the gateway is a route only with a method behind it.
    this.#paths = paths.flatMap((path) => (/^\/v\d\w*\/$/.test(path) ? `${path}kv/range` : path))
  }

  async help(command: string): Promise<string[]> {
    const { stdout: help } = await this.#thread.run({ args: [...command.split(' '), '--help'] })
    const table = /^Available Commands:\n(.*?)\n\n/ms.exec(help)?.[1]
    if (table !== undefined) {
      return oneByOne(table.split('\n'), (line) => this.help(`${command} ${line.trim().split(' ')[0]}`))
    }
    const [, which, prefix] =
      /^Each (connection )?flag can also be set by a variable, such as ([A-Z]+)_/m.exec(help) ?? []
    const names = [`command ${command}`]
    for (const [, short, flag = ''] of help.matchAll(/^ {2}(?:(-\w),| {3}) --([\w-]+)/gm)) {
      const name = `command ${command} --${flag}`
      names.push(name)
      if (short !== undefined) names.push(`${name} or ${short}`)
      if (prefix !== undefined && (which === undefined || ETCDCTL_FLAGS.has(flag)))
        names.push(`${name} variable ${prefix}_${flag.toUpperCase().replaceAll('-', '_')}`)
    }
    return names
  }

  /** Runs a member with its proxy and its archiver, uses them, and then reads the files that they leave. */
  async member(): Promise<string[]> {
    const directory = this.#workbench.directory()
    const file = (name: string): string => join(directory, name)
    writeFileSync(file('limits'), LIMITS)
    writeFileSync(file('keys'), `first: ${Buffer.alloc(32, 'key').toString('base64')}\n`, { mode: 0o600 })
    const keys = `--quorate-encryption-keys=${file('keys')}`
    const server = await this.#workbench.start('quorate', {
      dataDir: file('data'),
      flags: [
        '--enable-ui',
        `--quorate-limits-file=${file('limits')}`,
        `--quorate-audit-output=${file('audit')}`,
        keys,
      ],
    })
    const at = `--endpoints=${server.endpoint}`
    const names = [
      ...(await this.#keyCommands(server)),
      ...(await this.#routes('client', server.endpoint)),
      ...(await this.#routes('peer', `127.0.0.1:${server.peerPort}`)),
      // Before other programs call the member, and after its own first proposals.
      ...metricsIn(await pageWith(`${server.url}/metrics`, /op="ClusterVersionSet"[^]*^quorate_disk_used_bytes/m)),
    ]
    await this.#run('snapshot save', at, file('snapshot'))

    const proxy = `127.0.0.1:${await freePort()}`
    const archiver = `127.0.0.1:${await freePort()}`
    const services = [
      this.#start('grpc-proxy start', at, `--listen-addr=${proxy}`, `--advertise-client-url=${proxy}`),
      this.#start('backup run', at, `--to=${file('archive')}`, `--metrics-listen=${archiver}`),
    ]
    await pageWith(`http://${archiver}/metrics`, /^quorate_backup_full_snapshot_timestamp_seconds [1-9]/m)
    await post(server, 'kv/put', { key: btoa('k3'), value: btoa('v') })
    names.push(
      ...metricsIn(await pageWith(`http://${archiver}/metrics`, /^quorate_backup_revision 6$/m)),
      ...(await this.#routes('archiver', archiver)),
    )
    await pageWith(`http://${proxy}/proxy/metrics`, /^# TYPE/m)
    names.push(...(await this.#routes('proxy', proxy)))
    for (const service of services) await service.terminate()
    await server.terminate()

    const outputs = await Promise.all([
      this.#json('snapshot status', file('snapshot')),
      this.#json('backup list', `--from=${file('archive')}`),
      this.#json('backup verify', `--from=${file('archive')}`, '--replay'),
      this.#json('verify', `--data-dir=${file('data')}`, keys),
      this.#json('audit show', file('audit')),
    ])
    return [...names, ...outputs.flat()]
  }

  async #keyCommands(server: Server): Promise<string[]> {
    const at = `--endpoints=${server.endpoint}`
    await post(server, 'lease/grant', { ID: 1, TTL: 3600 })
    for (const key of ['k1', 'k2']) await post(server, 'kv/put', { key: btoa(key), value: btoa('v'), lease: 1 })
    const names = [
      ...(await this.#json('put', at, 'k1', 'w', '--lease=1', '--prev-kv')),
      ...(await this.#json('get', at, 'k', '--prefix', '--limit=1')),
      ...(await this.#json('del', at, 'k1', '--prev-kv')),
    ]
    const watch = this.#start('watch', at, 'k1', '--rev=1', '--prev-kv', '--write-out=json')
    await waitFor('the deletion', () => /"type":1.*\n/.test(watch.stdout), {
      detail: () => watch.stdout + watch.stderr,
    })
    await watch.kill()
    await post(server, 'kv/compaction', { revision: 4, physical: true })
    const { code } = await quorateCommand(this.#workbench, ['watch', at, 'k1', '--rev=1'])
    return [...names, ...jsonIn('watch', watch.stdout), `exit ${code} watch of a compacted revision`]
  }

  async #routes(listener: string, address: string): Promise<string[]> {
    const names = []
    for (const path of this.#paths) {
      const response = await fetch(`http://${address}${path}`, { redirect: 'manual' })
      const text = await response.text()
      if (response.status === 404) continue
      names.push(`route ${listener} ${path}`)
      if (response.ok && /^[[{]/.test(text)) names.push(...jsonIn(path, JSON.stringify(JSON.parse(text))))
    }
    return names
  }

  async #json(command: string, ...args: string[]): Promise<string[]> {
    return jsonIn(command, await this.#run(command, ...args, '--write-out=json'))
  }

  /** Returns the output. A failure has none, so its names are reported as missing. */
  async #run(command: string, ...args: string[]): Promise<string> {
    return (await this.#thread.run({ args: [...command.split(' '), ...args] })).stdout
  }

  #start(command: string, ...args: string[]): Child {
    const [path, first] = serverCommand('quorate')
    return this.#workbench.spawn(path, [...first, ...command.split(' '), ...args])
  }
}

/** Dozens of processes at once would starve the tests that run beside this one. */
async function oneByOne(items: readonly string[], namesOf: (item: string) => Promise<string[]>): Promise<string[]> {
  const names = []
  for (const item of items) names.push(...(await namesOf(item)))
  return names
}

async function post({ url }: Server, path: string, body: object): Promise<void> {
  const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  const text = await response.text()
  if (!response.ok) throw new Error(`${path}: ${text}`)
}

async function pageWith(url: string, pattern: RegExp): Promise<string> {
  let text = ''
  await waitFor(`${pattern.source} at ${url}`, async () => {
    text = await fetch(url).then((response) => response.text(), String)
    return pattern.test(text)
  })
  return text
}

function* metricsIn(page: string): Generator<string> {
  let metric = ''
  for (const line of page.split('\n')) {
    metric = /^# TYPE (\w+)/.exec(line)?.[1] ?? metric
    // The metrics of Node.js differ between its versions.
    if (line.startsWith('#') || metric.startsWith('nodejs_')) continue
    yield `metric ${metric}`
    for (const [pair, label = ''] of line.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)) {
      yield `metric ${metric} ${label}`
      if (!OPEN_LABEL.test(label) && !REPEATING.test(metric)) yield `metric ${metric} ${pair}`
    }
  }
}

/** `text` has one value a line. */
const jsonIn = (reader: string, text: string): string[] =>
  text
    .split('\n')
    .filter(Boolean)
    .flatMap((line) => [...fieldsOf(JSON.parse(line), '')])
    .map((field) => `json ${reader} ${field}`)

/** Yields the paths in a value as jq writes them. Member IDs become `*`. */
function* fieldsOf(value: unknown, path: string): Generator<string> {
  if (Array.isArray(value)) for (const item of value) yield* fieldsOf(item, `${path}[]`)
  else if (typeof value === 'object' && value !== null)
    for (const [key, inner] of Object.entries(value)) {
      const field = `${path}.${key.replace(/^[\da-f]{12,16}$/, '*')}`
      yield field
      yield* fieldsOf(inner, field)
    }
}
