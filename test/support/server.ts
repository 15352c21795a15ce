// One server under test: real etcd, or quorate, started with the same flags.
import { readFileSync } from 'node:fs'
import { Child, type Exit } from './child.ts'
import { freePort } from './ports.ts'
import { mustFindTool } from './repository.ts'
import { waitFor } from './wait.ts'
import { type Command, programWith } from './program.ts'

export type ServerKind = 'reference' | 'quorate'

/**
 * The kind of server under test. With QUORATE_SUBJECT=reference it is real etcd: every comparing suite must then find
 * no difference.
 */
export const subjectKind: ServerKind = process.env.QUORATE_SUBJECT === 'reference' ? 'reference' : 'quorate'

export const READY_LINE = 'ready to serve client requests'
/** Pause between two looks for `READY_LINE`. A start takes many times as long. */
export const READY_INTERVAL_MS = 30
/** Raises the server's limit for a request from 7 s to 105 s. A single member still elects itself at once. */
export const LONG_REQUEST_TIMEOUT = ['--heartbeat-interval=1000', '--election-timeout=50000'] as const
const START_ATTEMPTS = 3
/** Equal on all servers, so that member and cluster ids, which are hashes of it, are equal too. It is never dialled. */
const ADVERTISED_PEER_URL = 'http://127.0.0.1:2380'

export interface ServerOptions {
  readonly kind: ServerKind
  /** Version of the reference etcd; default 3.7. */
  readonly version?: string
  /** Program and first arguments, instead of those of `kind`. */
  readonly command?: Command
  /** Must be missing or hold the data of an earlier run. */
  readonly dataDir: string
  /** Scheme of the client URLs; default http. */
  readonly clientScheme?: 'http' | 'https'
  /** Additional flags for every server; a later flag wins over an earlier one. */
  readonly flags?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Limit of open files for the process. */
  readonly openFilesMax?: number
}

/** Returns program and first arguments of a server; `version` is that of the reference. */
export const serverCommand = (kind: ServerKind, version?: string): [string, string[]] =>
  kind === 'reference' ? [mustFindTool('etcd', version), []] : programWith([])

export class Server {
  readonly options: ServerOptions
  readonly clientPort: number
  readonly peerPort: number
  #child: Child

  private constructor(options: ServerOptions, clientPort: number, peerPort: number) {
    this.options = options
    this.clientPort = clientPort
    this.peerPort = peerPort
    this.#child = launch(options, clientPort, peerPort)
  }

  /** Resolves once the server reports that it is ready. */
  static async start(options: ServerOptions): Promise<Server> {
    for (let attempt = 1; ; attempt++) {
      const [clientPort, peerPort] = [await freePort(), await freePort()]
      const server = new Server(options, clientPort, peerPort)
      try {
        await server.#ready()
        return server
      } catch (error) {
        await server.kill()
        if (attempt === START_ATTEMPTS || !server.log.includes('address already in use')) throw error
      }
    }
  }

  get kind(): ServerKind {
    return this.options.kind
  }

  /** Returns host:port of the client listener. */
  get endpoint(): string {
    return `127.0.0.1:${this.clientPort}`
  }

  get url(): string {
    return `${this.options.clientScheme ?? 'http'}://${this.endpoint}`
  }

  get pid(): number {
    return this.#child.pid
  }

  get running(): boolean {
    return this.#child.running
  }

  get exited(): Promise<Exit> {
    return this.#child.exited
  }

  /** Output of the current process, without the oldest part when it is long. */
  get log(): string {
    return this.#child.stdout + this.#child.stderr
  }

  terminate(graceMs?: number): Promise<Exit> {
    return this.#child.terminate(graceMs)
  }

  kill(): Promise<Exit> {
    return this.#child.kill()
  }

  /** Starts a new process on the same data directory and ports; the old one must have ended. */
  async restart(): Promise<void> {
    await this.#child.exited
    this.#child = launch(this.options, this.clientPort, this.peerPort)
    await this.#ready()
  }

  /** Returns the resident memory in bytes; 0 where /proc does not show it. */
  residentBytes(): number {
    try {
      const line = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${this.pid}/status`, 'utf8'))
      return Number(line?.[1] ?? 0) * 1024
    } catch {
      return 0
    }
  }

  async #ready(): Promise<void> {
    await waitFor(`"${READY_LINE}" from ${this.kind}`, () => this.log.includes(READY_LINE) || !this.running, {
      intervalMs: READY_INTERVAL_MS,
      detail: () => `\n${this.log.slice(-4000)}`,
    })
    if (!this.running) throw new Error(`${this.kind} ended instead of starting:\n${this.log.slice(-4000)}`)
  }
}

const launch = (options: ServerOptions, clientPort: number, peerPort: number): Child => {
  const [path, ...firstArgs] = options.command ?? serverCommand(options.kind, options.version).flat()
  const clientUrl = `${options.clientScheme ?? 'http'}://127.0.0.1:${clientPort}`
  const args = [
    ...firstArgs,
    ...['--data-dir', options.dataDir],
    ...['--listen-client-urls', clientUrl],
    ...['--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', `http://127.0.0.1:${peerPort}`],
    ...['--initial-advertise-peer-urls', ADVERTISED_PEER_URL],
    ...['--initial-cluster', `default=${ADVERTISED_PEER_URL}`],
    ...(options.flags ?? []),
  ]
  const env = options.env === undefined ? {} : { env: { ...options.env } }
  if (options.openFilesMax === undefined) return new Child(path, args, env)
  return new Child('/bin/sh', ['-c', `ulimit -n ${options.openFilesMax}; exec "$0" "$@"`, path, ...args], env)
}
