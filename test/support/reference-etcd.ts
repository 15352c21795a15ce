// Runs real etcd on a given data directory, for tests of files that both read and write.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { freePort } from './ports.ts'
import { missing, mustFindTool } from './repository.ts'
import { Server } from './server.ts'

const run = promisify(execFile)

export type ReferenceVersion = '3.4' | '3.5.16' | '3.5' | '3.6' | '3.7'

/** Reason for skipping tests with this version; false when they can run. */
export const missingReference = (version: ReferenceVersion): string | false =>
  missing(`etcd ${version}`, `etcdctl ${version}`)

/** Flags for a cluster of one member: etcd waits for an election timeout before it leads. */
export const QUICK_START = ['--heartbeat-interval=20', '--election-timeout=200']

export class ReferenceEtcd {
  readonly #version: ReferenceVersion
  readonly #server: Server

  private constructor(version: ReferenceVersion, server: Server) {
    this.#version = version
    this.#server = server
  }

  /**
   * Starts member m1, and resolves once it is ready. It only advertises `peerUrl`.
   * @throws with the end of its log when it does not start.
   */
  static async start(
    version: ReferenceVersion,
    dataDir: string,
    extra: readonly string[] = [],
    peerUrl?: string,
  ): Promise<ReferenceEtcd> {
    const peer = peerUrl ?? `http://127.0.0.1:${await freePort()}`
    const flags = ['--name=m1', `--initial-advertise-peer-urls=${peer}`, `--initial-cluster=m1=${peer}`]
    return new ReferenceEtcd(
      version,
      await Server.start({ kind: 'reference', version, dataDir, flags: [...flags, ...extra] }),
    )
  }

  get clientUrl(): string {
    return this.#server.url
  }

  async ctl(...args: string[]): Promise<string> {
    const env = { PATH: process.env.PATH }
    return (await run(mustFindTool('etcdctl', this.#version), ['--endpoints', this.clientUrl, ...args], { env })).stdout
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await (signal === 'SIGTERM' ? this.#server.terminate() : this.#server.kill())
  }
}
