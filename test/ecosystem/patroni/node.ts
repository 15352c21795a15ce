// One PostgreSQL node under Patroni, which keeps its state in etcd through the JSON gateway.
import { execFile, execFileSync } from 'node:child_process'
import { chownSync, copyFileSync, cpSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import type { Child } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { findTool, repositoryRoot } from '../../support/repository.ts'
import { within } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

/** TTL of the leader key after `hurry` was called. */
export const TTL_S = 10
/**
 * Patroni gives each member a third of `retry_timeout`, and needs `loop_wait + 2 * retry_timeout <= ttl`. A cluster
 * starts with long time limits, since a node that misses the response to its claim to be the first one waits for itself
 * forever.
 */
const PATIENT = { ttl: 30, loop_wait: 1, retry_timeout: 10 }
const HURRIED = { ttl: TTL_S, retry_timeout: 4 }

const run = promisify(execFile)

/** Debian's own interpreter: others do not find its packages. */
const PYTHON = '/usr/bin/python3'
const CONFIG_FILE = 'patroni.yml'
const COMMAND_TIMEOUT_MS = 10_000
const END_TIMEOUT_MS = 30_000
/** PostgreSQL refuses to run as root. */
const USER = 'postgres'

/** The `etcd3` section of Patroni's configuration. */
export interface EtcdSection {
  readonly hosts: readonly string[]
  readonly protocol?: 'http' | 'https'
  /** Path. */
  readonly cacert?: string
  /** Uses `hosts` unchanged instead of asking for the members. */
  readonly use_proxies?: boolean
  readonly username?: string
  readonly password?: string
}

/** Returns the address, as host:port, at which other nodes reach a port of this one. */
type Advertise = (port: number) => Promise<string>

interface StartOptions {
  readonly advertise?: Advertise
  /** Directory below .reference; by default, Debian's release. */
  readonly release?: 'patroni' | 'patroni-4'
}

export class PatroniNode {
  readonly name: string
  readonly #directory: string
  readonly #port: number
  readonly #restPort: number
  readonly #workbench: Workbench
  #child: Child

  private constructor(workbench: Workbench, name: string, directory: string, ports: readonly [number, number]) {
    this.#workbench = workbench
    this.name = name
    this.#directory = directory
    this.#port = ports[0]
    this.#restPort = ports[1]
    this.#child = this.#spawn()
  }

  /** Starts Patroni, which makes the first node of a cluster its primary and the others its replicas. */
  static async start(
    workbench: Workbench,
    name: string,
    etcd3: EtcdSection,
    { advertise = async (port) => `127.0.0.1:${port}`, release = 'patroni' }: StartOptions = {},
  ): Promise<PatroniNode> {
    const directory = workbench.directory()
    const [port, restPort] = [await freePort(), await freePort()]
    // Copies that the other user can read, wherever the originals are.
    cpSync(join(repositoryRoot, '.reference', release), join(directory, 'python'), { recursive: true })
    const cacert = join(directory, 'ca.crt')
    if (etcd3.cacert !== undefined) copyFileSync(etcd3.cacert, cacert)
    const section = { ...etcd3, ...(etcd3.cacert !== undefined && { cacert }) }
    const addressesOf = async (port: number) => ({
      listen: `127.0.0.1:${port}`,
      connect_address: await advertise(port),
    })
    const config = configuration(name, directory, await addressesOf(port), await addressesOf(restPort), section)
    writeFileSync(join(directory, CONFIG_FILE), JSON.stringify(config))
    return workbench.own(new PatroniNode(workbench, name, directory, [port, restPort]))
  }

  /** Starts Patroni again after `kill`. */
  restart(): void {
    this.#child = this.#spawn()
  }

  /** Returns whether Patroni reports it as primary: it has the leader key, and PostgreSQL accepts writes. */
  async isPrimary(): Promise<boolean> {
    // Patroni reports this before PostgreSQL has completed its promotion.
    return (await this.#answers('/primary')) && (await this.sql('SELECT pg_is_in_recovery()')) === 'f'
  }

  /** Returns whether PostgreSQL runs and follows another node. */
  isReplica(): Promise<boolean> {
    return this.#answers('/replica')
  }

  /**
   * Shortens the time limits of the whole cluster, so that a lost primary is replaced soon. Returns whether that
   * worked.
   */
  async hurry(): Promise<boolean> {
    const request = { method: 'PATCH', body: JSON.stringify(HURRIED) }
    return (await fetch(`http://127.0.0.1:${this.#restPort}/config`, request)).ok
  }

  /** Returns the plain output of `psql` for a statement; undefined when it fails. */
  async sql(statement: string): Promise<string | undefined> {
    const address = ['--host=127.0.0.1', `--port=${this.#port}`, '--username=postgres', '--dbname=postgres']
    const options = { timeout: COMMAND_TIMEOUT_MS }
    try {
      const { stdout } = await run(join(postgresDirectory(), 'psql'), [...address, '-XAtqc', statement], options)
      return stdout.trim()
    } catch {
      return undefined // Refused, or no server is listening: there is no result.
    }
  }

  /** Returns host:port of the member that Patroni uses. */
  get endpoint(): string | undefined {
    return [...this.log.matchAll(/Selected new etcd server \w+:\/\/(\S+)/g)].at(-1)?.[1]
  }

  get log(): string {
    return this.#child.stderr + this.#child.stdout
  }

  /** Simulates a power failure: neither Patroni nor PostgreSQL shuts down. */
  async kill(): Promise<void> {
    this.#child.signal('SIGKILL')
    const pid = this.#postgresPid()
    // Ends it at once, like SIGKILL, but leaves no shared memory behind.
    if (pid !== undefined) process.kill(pid, 'SIGQUIT')
    // PostgreSQL keeps Patroni's output open, so this waits for both.
    await within(`end of ${this.name}`, END_TIMEOUT_MS, this.#child.exited)
  }

  close(): Promise<void> {
    return this.kill()
  }

  #spawn(): Child {
    const directory = this.#directory
    const [command, ...args] = asUser(directory, [PYTHON, '-m', 'patroni', join(directory, CONFIG_FILE)])
    const env = { PATH: process.env.PATH ?? '', HOME: directory, LC_ALL: 'C', PYTHONPATH: join(directory, 'python') }
    return this.#workbench.spawn(command!, args, { cwd: directory, env })
  }

  async #answers(path: string): Promise<boolean> {
    try {
      return (await fetch(`http://127.0.0.1:${this.#restPort}${path}`)).ok
    } catch {
      return false // Not started yet, or ended.
    }
  }

  /** Returns undefined when PostgreSQL does not run. */
  #postgresPid(): number | undefined {
    try {
      const pid = Number(readFileSync(join(this.#directory, 'data/postmaster.pid'), 'utf8').split('\n')[0])
      process.kill(pid, 0)
      return pid
    } catch {
      return undefined
    }
  }
}

/** Patroni reads YAML, which includes JSON. */
const configuration = (name: string, directory: string, addresses: object, restapi: object, etcd3: EtcdSection) => {
  const access = ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust']
  return {
    scope: 'test',
    name,
    restapi,
    etcd3,
    // A real watchdog would restart this machine when Patroni is killed.
    watchdog: { mode: 'off' },
    bootstrap: { dcs: PATIENT, initdb: [{ encoding: 'UTF8' }, { locale: 'C' }] },
    postgresql: {
      ...addresses,
      // A former primary has writes that its successor lacks, and could not follow it otherwise.
      use_pg_rewind: true,
      data_dir: join(directory, 'data'),
      bin_dir: postgresDirectory(),
      pgpass: join(directory, 'pgpass'),
      pg_hba: access,
      authentication: {
        superuser: { username: 'postgres', password: 'secret' },
        replication: { username: 'replicator', password: 'secret' },
      },
      // Syncing only matters when a machine fails, not when a process does.
      parameters: { unix_socket_directories: directory, fsync: false, shared_buffers: '16MB' },
    },
  }
}

/** Wraps `command` to run as a user that PostgreSQL accepts; `directory` becomes that user's. */
const asUser = (directory: string, command: readonly string[]): readonly string[] => {
  if (process.getuid?.() !== 0) return command
  const id = (flag: string): number => Number(execFileSync('id', [flag, USER], { encoding: 'utf8' }))
  chownSync(directory, id('-u'), id('-g'))
  // Changing the user resets the signal that ends the process together with this one, so it is set again.
  return ['setpriv', `--reuid=${USER}`, `--regid=${USER}`, '--init-groups', '--pdeathsig=KILL', ...command]
}

/** Returns the directory of PostgreSQL's programs. */
const postgresDirectory = (): string => {
  const initdb = findTool('initdb')
  if (initdb === undefined) throw new Error('PostgreSQL is missing')
  return dirname(realpathSync(initdb))
}
