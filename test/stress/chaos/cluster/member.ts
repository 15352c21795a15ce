// One member of a cluster under test: a process, its directory, its ports.
import { rmSync } from 'node:fs'
import { Child, type Exit } from '../../../support/child.js'
import { GrpcClient } from '../../../support/grpc-client.js'
import type { StatusResponse } from '../../../support/messages.js'
import type { ReferenceVersion } from '../../../support/reference-etcd.js'
import { serverCommand } from '../../../support/server.js'

export type Subject = 'etcd' | 'quorate'

const STATUS_TIMEOUT_MS = 500

export interface MemberOptions {
  /** Version of real etcd; undefined for a quorate member. */
  readonly etcd: ReferenceVersion | undefined
  readonly name: string
  readonly isReplica: boolean
  readonly clientPort: number
  readonly peerPort: number
  /** Port at which other members reach it. */
  readonly proxyPort: number
  readonly dataDir: string
  readonly logPath: string
  readonly flags: readonly string[]
  /** Called when the process ends without being stopped by the test. */
  readonly onUnexpectedExit: (member: Member, exit: Exit) => void
}

export interface Bootstrap {
  readonly initialCluster: string
  readonly state: 'new' | 'existing'
  readonly token: string
}

export class Member {
  readonly options: MemberOptions
  /** Used for status requests; the load has its own clients. */
  readonly client: GrpcClient
  /** Number of processes started for this member. */
  incarnation = 0
  /** True between SIGSTOP and SIGCONT. */
  stopped = false
  /** True when its end is expected: a removed member stops by itself. */
  mayExit = false
  #child: Child | undefined
  #expectExit = false
  #bootstrap: Bootstrap | undefined

  constructor(options: MemberOptions) {
    this.options = options
    this.client = new GrpcClient(this.endpoint, { timeoutMs: STATUS_TIMEOUT_MS })
  }

  get name(): string {
    return this.options.name
  }

  get endpoint(): string {
    return `127.0.0.1:${this.options.clientPort}`
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.options.proxyPort}`
  }

  get running(): boolean {
    return this.#child?.running === true
  }

  get pid(): number | undefined {
    return this.#child?.running === true ? this.#child.pid : undefined
  }

  /** Output of the current process. */
  get log(): string {
    return (this.#child?.stdout ?? '') + (this.#child?.stderr ?? '')
  }

  get exited(): Promise<Exit> | undefined {
    return this.#child?.exited
  }

  /** Starts a process on the existing directory, with the flags of the first start unless `bootstrap` is given. */
  start(bootstrap = this.#bootstrap, extra: readonly string[] = []): void {
    if (bootstrap === undefined) throw new Error(`${this.name} was never started`)
    if (this.running) throw new Error(`${this.name} is running`)
    this.#bootstrap = bootstrap
    this.#expectExit = false
    this.stopped = false
    this.incarnation++
    const { etcd } = this.options
    const [command, first] = serverCommand(etcd === undefined ? 'quorate' : 'reference', etcd)
    const child = new Child(command, [...first, ...this.#flags(bootstrap), ...extra], { logPath: this.options.logPath })
    this.#child = child
    void child.exited.then((exit) => {
      if (!this.#expectExit && !this.mayExit) this.options.onUnexpectedExit(this, exit)
    })
  }

  async kill(): Promise<void> {
    this.#expectExit = true
    await this.#child?.kill()
  }

  /** Sends SIGTERM, and resolves when the process has ended. */
  async terminate(): Promise<void> {
    this.#expectExit = true
    await this.#child?.terminate()
  }

  stop(): void {
    this.stopped = true
    this.#child?.signal('SIGSTOP')
  }

  continue(): void {
    this.stopped = false
    this.#child?.signal('SIGCONT')
  }

  wipe(): void {
    if (this.running) throw new Error(`${this.name} is running`)
    rmSync(this.options.dataDir, { recursive: true, force: true })
  }

  /** Returns undefined without a response in time. */
  async status(): Promise<StatusResponse | undefined> {
    if (!this.running || this.stopped) return undefined
    const outcome = await this.client.attempt<StatusResponse>('Maintenance/Status')
    return outcome.ok ? outcome.value : undefined
  }

  async close(): Promise<void> {
    this.client.close()
    await this.kill()
  }

  #flags({ initialCluster, state, token }: Bootstrap): string[] {
    const { name, dataDir, clientPort, peerPort, flags, etcd } = this.options
    const clientUrl = `http://127.0.0.1:${clientPort}`
    return [
      ...['--name', name, '--data-dir', dataDir],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', `http://127.0.0.1:${peerPort}`, '--initial-advertise-peer-urls', this.peerUrl],
      ...['--initial-cluster', initialCluster, '--initial-cluster-state', state, '--initial-cluster-token', token],
      ...(etcd === undefined || etcd === '3.5' ? flags : flags.map(withoutExperimental)),
    ]
  }
}

/** etcd 3.6 renamed these flags, and 3.7 does not know the old names. */
const withoutExperimental = (flag: string): string => flag.replace(/^--experimental-/, '--')
