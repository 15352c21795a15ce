// One server under measurement: real etcd or quorate, with its memory, CPU time and restarts. Needs a build.
//
// Linux only: memory and CPU time come from /proc.
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '../../dist-test/test/support/ports.js'
import { Child } from '../../dist-test/test/support/child.js'
import { findTool } from '../../scripts/tools.mjs'
import { targetOf } from './load-connection.mjs'
import { cpuSecondsOf } from './measured-child.mjs'
import { RawClient, RawMethod } from './raw-client.mjs'
import { rangeRequest, readRange } from './requests.mjs'

const root = join(dirname(fileURLToPath(import.meta.url)), '../..')
const PROBE_MS = 10
const START_TIMEOUT_MS = 300_000

export const rangeMethod = new RawMethod('/etcdserverpb.KV/Range')

export class BenchServer {
  #kind
  #etcd
  #flags
  #nodeFlags
  #name
  #directory = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  #child
  #hasProxy
  #syncDelayMs
  /** The member, while `#child` is its proxy. */
  #behind
  port = 0
  #peerPort = 0
  #metricsPort = 0

  /** `ca`: certificate (PEM) that clients check; the flags must name it and its key. */
  constructor(
    kind,
    {
      flags = [],
      nodeFlags = [],
      name = 'default',
      ca,
      etcd = findTool('etcd', '3.7'),
      proxy = false,
      syncDelayMs = 0,
    } = {},
  ) {
    this.#kind = kind
    this.#etcd = etcd
    this.#flags = flags
    this.#nodeFlags = nodeFlags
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
    return this.#child.pid
  }

  get log() {
    return this.#child.stderr
  }

  get dataDir() {
    return join(this.#directory, 'data')
  }

  get target() {
    return targetOf(this.port, this.ca)
  }

  /** `name=peer URL`, for --initial-cluster. */
  async member() {
    this.#peerPort ||= await freePort()
    return `${this.#name}=http://127.0.0.1:${this.#peerPort}`
  }

  /** Milliseconds from the start of the process to the first successful linearizable read. */
  async start(initialCluster, moreFlags = []) {
    this.port ||= await freePort()
    this.#metricsPort ||= await freePort()
    const cluster = initialCluster ?? (await this.member())
    const [command, first] =
      this.#kind === 'etcd' ? [this.#etcd, []] : [process.execPath, [...this.#nodeFlags, join(root, 'bin/quorate.js')]]
    const client = `${this.ca === undefined ? 'http' : 'https'}://127.0.0.1:${this.port}`
    const peer = `http://127.0.0.1:${this.#peerPort}`
    const startedMs = performance.now()
    const [program, ...before] = [...this.#delayer, command, ...first]
    this.#child = new Child(program, [
      ...before,
      ...['--name', this.#name, '--data-dir', this.dataDir, '--log-level', 'warn'],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', cluster],
      ...['--listen-metrics-urls', `http://127.0.0.1:${this.#metricsPort}`],
      ...this.#flags,
      ...moreFlags,
    ])
    const tookMs = await this.#ready(startedMs)
    if (!this.#hasProxy) return tookMs
    this.port = await freePort()
    this.#behind = this.#child
    const own = [`--listen-addr=127.0.0.1:${this.port}`, '--advertise-client-url=', `--endpoints=${client}`]
    this.#child = new Child(command, [...first, 'grpc-proxy', 'start', ...own])
    return this.#ready(startedMs)
  }

  /**
   * Command that delays the server's syncs, and leaves it the process id. quorate syncs its log by writing to a descriptor
   * with O_DSYNC, so all of its positioned writes are delayed.
   */
  get #delayer() {
    if (this.#syncDelayMs === 0) return []
    const calls = `fsync,fdatasync${this.#kind === 'quorate' ? ',pwrite64' : ''}`
    const inject = `--inject=${calls}:delay_exit=${this.#syncDelayMs * 1000}`
    return ['strace', '-D', '-f', '--seccomp-bpf', '-o', '/dev/null', `--trace=${calls}`, inject]
  }

  async #ready(startedMs) {
    while (performance.now() - startedMs < START_TIMEOUT_MS) {
      if (!this.#child.running) break
      if (await this.#answers()) return performance.now() - startedMs
      await delay(PROBE_MS)
    }
    throw new Error(`${this.#kind} did not start: ${lastWords(this.#child.stderr)}`)
  }

  async #answers() {
    let client
    try {
      client = await RawClient.open(this.target)
      const late = delay(60_000, undefined, { ref: false }).then(() => Promise.reject(new Error('no answer')))
      late.catch(() => undefined)
      await Promise.race([client.call(rangeMethod, rangeRequest(Buffer.from('a'), Buffer.from('b'))), late])
      return true
    } catch {
      return false
    } finally {
      client?.close()
    }
  }

  async stop(signal = 'SIGTERM') {
    for (const child of [this.#child, this.#behind]) {
      child?.signal(signal)
      await child?.exited
    }
  }

  async close() {
    await this.stop('SIGKILL')
    process.off('exit', this.#remove)
    this.#remove()
  }

  /** MiB of resident memory now and at its peak, and the current part that is not backed by files. */
  memory() {
    const status = readFileSync(`/proc/${this.pid}/status`, 'utf8')
    const mib = (name) => Math.round(Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1024)
    return { rssMib: mib('VmRSS'), peakMib: mib('VmHWM'), ownMib: mib('RssAnon') }
  }

  /** Returns the user and system time of the process so far. */
  cpuSeconds() {
    return cpuSecondsOf(this.pid)
  }

  /** Restarts the measurement of `memory().peakMib`. */
  resetPeak() {
    writeFileSync(`/proc/${this.pid}/clear_refs`, '5')
  }

  /** The page of /metrics. Quantiles of the event loop's delay begin anew with each collection. */
  async metrics() {
    const response = await fetch(`http://127.0.0.1:${this.#metricsPort}/metrics`)
    return response.text()
  }

  diskMib() {
    return Math.round(directoryBytes(this.dataDir) / 2 ** 20)
  }

  /** Lists all keys in pages; 0 is one page. The client does the same for each key, whatever the size of the answers. */
  async list(expectedKeys, pageKeys) {
    const client = await RawClient.open(this.port)
    const cpuSeconds = this.cpuSeconds()
    const startedMs = performance.now()
    const end = Buffer.of(0)
    let from = Buffer.of(0)
    let keys = 0
    let longestMs = 0
    for (;;) {
      const pageMs = performance.now()
      const page = readRange(await client.call(rangeMethod, rangeRequest(from, end, pageKeys)))
      longestMs = Math.max(longestMs, performance.now() - pageMs)
      keys += page.keys
      if (!page.more) break
      from = Buffer.concat([page.last, Buffer.of(0)])
    }
    client.close()
    if (keys !== expectedKeys) throw new Error(`${this.kind} lists ${keys} keys`)
    const cpu = Number((this.cpuSeconds() - cpuSeconds).toFixed(2))
    return { seconds: Math.round((performance.now() - startedMs) / 10) / 100, cpu, longestMs: Math.round(longestMs) }
  }

  /** Runs the load process against this server and returns what it reports. */
  load(options) {
    return runNode(join(root, 'bench/support/load-keys.mjs'), { port: this.port, ...options })
  }

  #remove = () => rmSync(this.#directory, { recursive: true, force: true })
}

export const directoryBytes = (path) =>
  readdirSync(path, { recursive: true }).reduce((sum, name) => sum + statSync(join(path, name)).size, 0)

/** Returns the message in the last line of a log, in JSON or plain text. */
const lastWords = (log) => {
  const line = log.trim().split('\n').at(-1)
  try {
    return JSON.parse(line).msg
  } catch {
    return line.slice(-1000)
  }
}

const runNode = (script, options) =>
  new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [script, JSON.stringify(options)], { stdio: ['ignore', 'pipe', 'inherit'] })
    let output = ''
    child.stdout.on('data', (data) => (output += data))
    child.on('close', (code) =>
      code === 0 ? resolve(JSON.parse(output)) : reject(new Error(`${script}: exit code ${code}`)),
    )
  })
