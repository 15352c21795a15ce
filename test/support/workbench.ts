// Resources of a test, such as servers and directories, which are released when the test ends, however it ends.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Child, type ChildOptions } from './child.ts'
import { Cluster, type ClusterOptions } from './cluster.ts'
import { Server, subjectKind, type ServerKind, type ServerOptions } from './server.ts'

/** The part of a tap test that is needed here. */
interface Test {
  teardown(close: () => Promise<void>): void
}

export type StartOptions = Partial<Omit<ServerOptions, 'kind'>>
export type ClusterStartOptions = Partial<Omit<ClusterOptions, 'spawn'>> & Pick<ClusterOptions, 'size'>

export class Workbench {
  #directories: string[] = []
  #servers: Server[] = []
  #children: Child[] = []
  #closers: (() => Promise<void>)[] = []
  #onExit = (): void => this.#endNow()

  constructor(t?: Test) {
    process.once('exit', this.#onExit)
    t?.teardown(() => this.close())
  }

  /** Creates an empty directory. */
  directory(): string {
    const path = mkdtempSync(join(tmpdir(), 'quorate-test-'))
    this.#directories.push(path)
    return path
  }

  /** Starts a server of `kind`, by default the subject under test. The data directory is a new one unless given. */
  async start(kind: ServerKind = subjectKind, options: StartOptions = {}): Promise<Server> {
    const dataDir = options.dataDir ?? join(this.directory(), 'data')
    const server = await Server.start({ ...options, kind, dataDir })
    this.#servers.push(server)
    return server
  }

  /** Starts real etcd and the subject with the same flags. */
  async startBoth(options: StartOptions = {}): Promise<{ reference: Server; subject: Server }> {
    const [reference, subject] = await Promise.all([this.start('reference', options), this.start(subjectKind, options)])
    return { reference, subject }
  }

  /** Starts a cluster of subjects, unless `kind` names another server; ready when this resolves. */
  async startCluster(options: ClusterStartOptions): Promise<Cluster> {
    return this.own(await Cluster.start(this.#clusterOptions(options)))
  }

  /** Like `startCluster`, without starting the members. */
  async makeCluster(options: ClusterStartOptions): Promise<Cluster> {
    return this.own(await Cluster.make(this.#clusterOptions(options)))
  }

  spawn(path: string, args: readonly string[], options?: ChildOptions): Child {
    const child = new Child(path, args, options)
    this.#children.push(child)
    // Members of long runs start thousands of times, and each child has its log.
    const forget = (): void => void (this.#children = this.#children.filter((each) => each !== child))
    child.exited.then(forget, forget)
    return child
  }

  /** Calls `close` before the processes end, last added first. Returns `thing`. */
  own<T extends { close(): unknown }>(thing: T): T {
    this.#closers.push(async () => void (await thing.close()))
    return thing
  }

  /** Idempotent. If something fails to close, the rest still ends before that error is thrown. */
  async close(): Promise<void> {
    const errors: unknown[] = []
    for (const close of this.#closers.splice(0).reverse()) await close().catch((error) => errors.push(error))
    await Promise.all(this.#children.splice(0).map((child) => child.kill()))
    await Promise.all(this.#servers.splice(0).map((server) => server.kill()))
    this.#removeDirectories()
    process.removeListener('exit', this.#onExit)
    if (errors.length > 0) throw errors[0]
  }

  #clusterOptions(options: ClusterStartOptions): ClusterOptions {
    return {
      kind: subjectKind,
      directory: this.directory(),
      ...options,
      spawn: (path, args, childOptions) => this.spawn(path, args, childOptions),
    }
  }

  #endNow(): void {
    for (const child of this.#children) child.signal('SIGKILL')
    for (const server of this.#servers) if (server.running) process.kill(server.pid, 'SIGKILL')
    this.#removeDirectories()
  }

  #removeDirectories(): void {
    for (const directory of this.#directories.splice(0))
      rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  }
}
