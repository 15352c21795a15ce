// One server under measurement: real etcd or quorate, with its memory, CPU time and restarts. Needs a build.
//
// Linux only: memory and CPU time come from /proc.
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClusterMember, freeAddress } from '../../test/support/cluster.ts'
import { freePort } from '../../test/support/ports.ts'
import { PACKAGE, PROGRAM } from '../../test/support/program.ts'
import { Child } from '../../test/support/child.ts'
import { LONG_REQUEST_TIMEOUT } from '../../test/support/server.ts'
import { waitFor, within } from '../../test/support/wait.ts'
import { findTool } from '../../scripts/tools.mjs'
import { sized } from './brief.mjs'
import { targetOf } from './load-connection.mjs'
import { cpuSecondsOf, directoryBytes } from './measured-child.mjs'
import { RawClient } from './raw-client.mjs'
import { RANGE, rangeRequest } from './requests.mjs'

const PROBE_MS = 10
const START_TIMEOUT_MS = 300_000

export class BenchServer {
  #kind
  #command
  #flags
  #env
  #name
  #directory = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  #member
  #hasProxy
  #peerScheme
  #isBehindRelay
  /** Process of the gRPC proxy. With one, the load and all figures are about it instead of the member. */
  #proxy
  #syncDelayMs
  #metricsPort = 0
  port = 0

  /**
   * `ca`: certificate (PEM) that clients check; the flags must name it and its key. `program`: a build of quorate.
   * `executable`: runs instead of Node.js and `program`; TEST_EXECUTABLE names the default. `prefix`: command that starts
   * the server, with its process id.
   * `isBehindRelay`: it listens for peers on `portBehindRelay`, and the caller relays `peerPort` to that.
   */
  constructor(
    kind,
    {
      flags = [],
      env,
      nodeFlags = [],
      name = 'default',
      ca,
      etcd = findTool('etcd', '3.7'),
      program,
      executable,
      prefix = [],
      peerScheme,
      isBehindRelay = false,
      proxy = false,
      syncDelayMs = 0,
      groupId,
    } = {},
  ) {
    this.#kind = kind
    const onNode = [process.execPath, ...nodeFlags, program ?? PACKAGE[1]]
    const own =
      executable !== undefined ? [executable] : program !== undefined || nodeFlags.length > 0 ? onNode : PROGRAM
    this.#command = [...prefix, ...(kind === 'etcd' ? [etcd] : own)]
    this.#peerScheme = peerScheme
    this.#isBehindRelay = isBehindRelay
    // A change of the group clears the signal that ends a child with this process.
    if (groupId !== undefined)
      this.#command.unshift('setpriv', `--regid=${groupId}`, '--keep-groups', '--pdeathsig=KILL')
    this.groupId = groupId
    // A brief run shares the machine with tests. With these flags, only a single member elects itself at once.
    this.#flags = [...(name === 'default' ? sized([], LONG_REQUEST_TIMEOUT) : []), ...flags]
    this.#env = env
    this.#name = name
    this.ca = ca
    this.#hasProxy = proxy
    this.#syncDelayMs = syncDelayMs
    process.once('exit', this.#remove)
  }

  get kind() {
    return this.#kind
  }

  get pid() {
    return (this.#proxy ?? this.#member).pid
  }

  get log() {
    return this.#proxy?.stderr ?? this.#member.log
  }

  get dataDir() {
    return join(this.#directory, this.#name)
  }

  get peerPort() {
    return this.#member.address.peer
  }

  get portBehindRelay() {
    return this.#member.address.peerBehindProxy
  }

  get running() {
    return this.#member.running
  }

  get target() {
    return targetOf(this.port, this.ca)
  }

  /** Chooses the ports at the first call. Returns `name=peer URL`, for --initial-cluster. */
  async member() {
    if (this.#member === undefined) {
      this.#metricsPort = await freePort()
      const options = {
        directory: this.#directory,
        env: this.#env,
        peerScheme: this.#peerScheme,
        clientTls: this.ca === undefined ? undefined : { ca: Buffer.from(this.ca) },
        flags: ['--log-level=warn', `--listen-metrics-urls=http://127.0.0.1:${this.#metricsPort}`, ...this.#flags],
      }
      const command = [...this.#delayer, ...this.#command]
      const address = { ...(await freeAddress()), peerBehindProxy: this.#isBehindRelay ? await freePort() : undefined }
      this.#member = new ClusterMember(this.#name, address, options, { command })
    }
    return `${this.#name}=${this.#member.peerUrl}`
  }

  /** Returns the milliseconds from the start of the process to the first successful linearizable read. */
  async start(initialCluster, moreFlags = []) {
    const alone = await this.member()
    this.#proxy = undefined
    this.port = this.#member.address.client
    const startedMs = performance.now()
    this.#member.launch({ initialCluster: initialCluster ?? alone }, moreFlags)
    await this.#ready(this.#member)
    if (this.#hasProxy) {
      this.port = await freePort()
      this.#proxy = new Child(...this.proxyCommand(this.port, this.#member.clientUrl))
      await this.#ready(this.#proxy)
    }
    return performance.now() - startedMs
  }

  /** Ends the member and starts it again. Waits for /readyz, which needs no login. */
  async restart(signal = 'SIGKILL') {
    await this.stop(signal)
    this.#member.launch()
    const url = `http://127.0.0.1:${this.#metricsPort}/readyz`
    await this.#ready(this.#member, async () => (await fetch(url).catch(() => undefined))?.ok)
  }

  /** Returns the program and the arguments of this contender's gRPC proxy. */
  proxyCommand(port, endpoint) {
    const [program, ...first] = this.#command
    const flags = [`--listen-addr=127.0.0.1:${port}`, '--advertise-client-url=', `--endpoints=${endpoint}`]
    return [program, [...first, 'grpc-proxy', 'start', ...flags]]
  }

  /** Asks on a connection of its own, so that none stays open during a measurement. */
  status() {
    const client = this.#member.dial()
    return client.call('Maintenance/Status').finally(() => client.close())
  }

  async isLeader() {
    const { header, leader } = await this.status()
    return leader === header.member_id
  }

  /**
   * Command that delays the server's syncs, and leaves it the process id. quorate syncs its log by writing to a
   * descriptor with O_DSYNC, so all of its positioned writes are delayed.
   */
  get #delayer() {
    if (this.#syncDelayMs === 0) return []
    const calls = `fsync,fdatasync${this.#kind === 'quorate' ? ',pwrite64' : ''}`
    const inject = `--inject=${calls}:delay_exit=${this.#syncDelayMs * 1000}`
    return ['strace', '-D', '-f', '--seccomp-bpf', '-o', '/dev/null', `--trace=${calls}`, inject]
  }

  async #ready(child, isReady = () => this.#servesReads()) {
    const patience = { timeoutMs: START_TIMEOUT_MS, intervalMs: PROBE_MS, detail: () => lastWords(this.log) }
    await waitFor(`start of ${this.#kind}`, () => !child.running || isReady(), patience)
    if (!child.running) throw new Error(`${this.#kind} did not start: ${lastWords(this.log)}`)
  }

  async #servesReads() {
    let client
    try {
      client = await RawClient.open(this.target)
      await within('first read', 60_000, client.call(RANGE, rangeRequest(Buffer.from('a'), Buffer.from('b'))))
      return true
    } catch {
      return false
    } finally {
      client?.close()
    }
  }

  signal(signal) {
    this.#member.signal(signal)
  }

  async stop(signal = 'SIGTERM') {
    for (const child of [this.#proxy, this.#member]) {
      if (!child?.running) continue
      child.signal(signal)
      await child.exited
    }
  }

  async close() {
    await this.stop('SIGKILL')
    process.off('exit', this.#remove)
    this.#remove()
  }

  memory() {
    return memoryOf(this.pid)
  }

  /** Returns the user and system time of the process so far. */
  cpuSeconds() {
    return cpuSecondsOf(this.pid)
  }

  /** Returns the time for which the main thread has run so far. */
  mainThreadSeconds() {
    return this.#secondsOf(this.pid)
  }

  /** Like `cpuSeconds`, but not in steps of 10 ms. Leaves out threads that have ended. */
  threadSeconds() {
    return readdirSync(`/proc/${this.pid}/task`).reduce((sum, thread) => sum + this.#secondsOf(thread), 0)
  }

  #secondsOf(thread) {
    return Number.parseInt(readFileSync(`/proc/${this.pid}/task/${thread}/schedstat`, 'utf8')) / 1e9
  }

  /** Restarts the measurement of `memory().peakMib`. */
  resetPeak() {
    writeFileSync(`/proc/${this.pid}/clear_refs`, '5')
  }

  /** Returns the text of /metrics. Quantiles of the event loop's delay begin anew with each collection. */
  async metrics() {
    const response = await fetch(`http://127.0.0.1:${this.#metricsPort}/metrics`)
    return response.text()
  }

  diskMib() {
    return Math.round(directoryBytes(this.dataDir) / 2 ** 20)
  }

  #remove = () => rmSync(this.#directory, { recursive: true, force: true })
}

/** MiB of resident memory now and at its peak, and the current part that is not backed by files. */
export function memoryOf(pid) {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const mib = (name) => Math.round(Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1024)
  return { rssMib: mib('VmRSS'), peakMib: mib('VmHWM'), ownMib: mib('RssAnon') }
}

/** Returns the message in the last line of a log, in JSON or plain text. */
const lastWords = (log) => {
  const line = log.trim().split('\n').at(-1)
  try {
    return JSON.parse(line).msg
  } catch {
    return line.slice(-1000)
  }
}
