// The directory of a member, through which the workers of a machine share it.
//
//   DATA_DIR/quorate/lock            held by the process that runs the member; all other files change only under it
//   DATA_DIR/quorate/cluster/        the server's data directory; `single/` without `peers`
//   DATA_DIR/quorate/tls/            certificates and keys
//   DATA_DIR/quorate/tools.sh        variables for etcdctl and quorate's commands; the record of the port
//   DATA_DIR/quorate/settings        the options of the member, as JSON; missing after 0.10.0, or if the disk was full
//   DATA_DIR/quorate/pid             the process that has last taken the lock; may be missing too
//   DATA_DIR/quorate/removed         empty; its time is that of the member's last removal from its cluster
//
// The calls are synchronous: the files are tiny, and a waiting process reads some of them many times a second.

import { chmodSync, existsSync, mkdirSync, readFileSync, readdirSync } from 'node:fs'
import { renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseEnv } from 'node:util'
import { isDiskFull } from '../../env/index.ts'
import { OptionRefused } from '../embed/api.ts'
import { type Certificates, areUsable, identityOf } from './certificates.ts'
import type { MemberSetup, Settings } from './messages.ts'

type Pem = 'ca' | 'client' | 'client-key' | 'server' | 'server-key'

/** The texts that describe the member of a directory; empty for a file that is missing. */
export type Description = Readonly<Record<'settings' | 'tools' | 'ca' | 'server', string>>

/** How the member of a directory relates to a setup. */
export type Fit = { readonly differences: readonly string[]; readonly port: number } | 'other store' | 'other member'

export class MemberDirectory {
  readonly path: string
  readonly lock: string
  readonly single: string
  readonly cluster: string
  readonly #tools: string
  readonly #settings: string
  readonly #pid: string
  readonly #removed: string

  constructor(path: string) {
    this.path = path
    this.lock = join(path, 'lock')
    this.single = join(path, 'single')
    this.cluster = join(path, 'cluster')
    this.#tools = join(path, 'tools.sh')
    this.#settings = join(path, 'settings')
    this.#pid = join(path, 'pid')
    this.#removed = join(path, 'removed')
  }

  pem(name: Pem): string {
    return join(this.path, 'tls', `${name}.pem`)
  }

  /** Whether its member has a log, or has seen its cluster. One that only waited for its peers has neither. */
  get hasBeenInCluster(): boolean {
    return hasBegun(this.cluster)
  }

  get hasStore(): boolean {
    return hasBegun(this.single) || this.hasBeenInCluster
  }

  /** The client port of the last start. */
  get port(): number | undefined {
    return portIn(read(this.#tools))
  }

  /**
   * Tells whether a start with `settings` has to make the single store that of a cluster. Only a member that lists just
   * itself may: if several machines brought a store each, they would be as many clusters.
   * @throws OptionRefused if the start would leave the keys behind
   */
  bringsKeys({ peers }: Settings): boolean {
    // Releases before 0.12.0 left the single store behind. It is outdated then, even if the cluster's has been deleted.
    if (peers === undefined || this.hasBeenInCluster || this.#ranWithPeers(read(this.#settings))) return false
    if (!hasBegun(this.single)) return false
    if (!peers.includes(',')) return true
    throw new OptionRefused(
      `peers: the cluster would lack the keys in ${this.single}, and its fencing tokens would begin again. To bring ` +
        'them, stop all workers, start this instance once with only its own address in peers, and then all with the ' +
        'whole list. Only one instance may do that, and only before the cluster first runs. Otherwise give up these ' +
        'keys: stop all workers, and move that directory away',
    )
  }

  /** Makes the single store that of a cluster of one; call it under the lock. */
  bringKeys(): void {
    // A member that has only waited for its peers leaves a directory.
    if (existsSync(this.cluster)) renameSync(this.cluster, `${this.cluster}.unused-${Date.now()}`)
    renameSync(this.single, this.cluster)
  }

  #ranWithPeers(settings: string): boolean {
    const theirs = settingsIn(settings)
    // 0.10.0 records no settings, but never runs a single member beside the directory of a cluster.
    return theirs === undefined ? existsSync(this.cluster) : 'peers' in theirs
  }

  /** ID of the process that has last taken the lock, if that still exists. It is only a hint, as IDs are reused. */
  get holder(): number | undefined {
    const pid = Number(read(this.#pid))
    try {
      return pid > 0 && process.kill(pid, 0) ? pid : undefined
    } catch {
      return undefined
    }
  }

  get lastRemoval(): number | undefined {
    return existsSync(this.#removed) ? statSync(this.#removed).mtimeMs : undefined
  }

  /** The file is empty, so that most full disks take it too. */
  recordRemoval(): void {
    removeIfFull(this.#removed, () => writeFileSync(this.#removed, '', { mode: 0o600 }))
  }

  certificates(): Certificates {
    const pair = (name: 'client' | 'server') => ({ cert: read(this.pem(name)), key: read(this.pem(`${name}-key`)) })
    return { ca: read(this.pem('ca')), client: pair('client'), server: pair('server') }
  }

  describe(): Description {
    const [ca, server] = [read(this.pem('ca')), read(this.pem('server'))]
    return { settings: read(this.#settings), tools: read(this.#tools), ca, server }
  }

  /** A setup may share a member that has the same store and address, and accepts one of its secrets. */
  fit(found: Description, { settings, endpoint, certificates, hasSecret }: MemberSetup): Fit {
    const theirs = settingsIn(found.settings)
    if (this.#ranWithPeers(found.settings) !== 'peers' in settings) return 'other store'
    const [running, own] = [identityOf(found.ca, found.server), identityOf(certificates.ca, certificates.server.cert)]
    const port = portIn(found.tools)
    if (running?.hosts !== own?.hosts || port === undefined) return 'other member'
    const { ETCDCTL_ENDPOINTS: runningAt, ETCDCTL_CACERT: ca = '' } = parseEnv(found.tools)
    // Until its holder has written them, the files of a copied directory lead to the original's member.
    if (endpoint === undefined ? areTwoFiles(ca, this.pem('ca')) : runningAt !== endpoint) return 'other member'
    if (hasSecret && !running!.cas.some((ca) => own!.cas.includes(ca))) return 'other member'
    const names = theirs === undefined ? [] : Object.keys({ ...theirs, ...settings })
    const differences = names.filter((name) => theirs?.[name] !== settings[name])
    return {
      differences: hasSecret && running!.cas.join() !== own!.cas.join() ? [...differences, 'secret'] : differences,
      port,
    }
  }

  /**
   * Writes the files for a start; call it under the lock. It keeps those that are still right, because a member has to
   * start on a full disk, and because other workers and tools use the certificates.
   */
  prepare({ settings, endpoint = '', certificates, hasSecret }: MemberSetup): void {
    const variables = {
      ETCDCTL_ENDPOINTS: endpoint,
      ETCDCTL_CACERT: this.pem('ca'),
      ETCDCTL_CERT: this.pem('client'),
      ETCDCTL_KEY: this.pem('client-key'),
    }
    const lines = Object.entries(variables).map(([name, text]) => `export ${name}='${text.replaceAll("'", `'\\''`)}'\n`)
    const found = this.certificates()
    const { ca, client, server } = areUsable(found, certificates, hasSecret) ? found : certificates
    replace({
      [this.pem('ca')]: ca,
      [this.pem('client')]: client.cert,
      [this.pem('client-key')]: client.key,
      [this.pem('server')]: server.cert,
      [this.pem('server-key')]: server.key,
      [this.#tools]: lines.join(''),
    })
    // A copy or a restore may have made the kept keys readable by others.
    for (const name of ['client-key', 'server-key'] as const) makePrivate(this.pem(name))
    // Only waiting workers read these, and they manage without. The ID comes last: it tells them to read the others. It
    // is written in place, since Windows cannot replace a file at the moment when one of them reads it.
    removeIfFull(this.#settings, () => replace({ [this.#settings]: `${JSON.stringify(settings)}\n` }))
    removeIfFull(this.#pid, () => writeFileSync(this.#pid, `${process.pid}\n`, { mode: 0o600 }))
  }
}

/** Tells whether a server's data directory has a log, or the record of a cluster. */
function hasBegun(path: string): boolean {
  const [record, log] = [join(path, 'member/cluster.json'), join(path, 'member/wal')]
  return existsSync(record) || (existsSync(log) && readdirSync(log).some((name) => name.endsWith('.wal')))
}

function portIn(tools: string): number | undefined {
  const port = Number(/^export ETCDCTL_ENDPOINTS='.*:(\d+)'$/m.exec(tools)?.[1])
  return port > 0 && port < 65_535 ? port : undefined
}

function areTwoFiles(...paths: [string, string]): boolean {
  if (!paths.every((path) => existsSync(path))) return false
  const [a, b] = [statSync(paths[0]), statSync(paths[1])]
  return a.ino !== b.ino || a.dev !== b.dev
}

/** Runs `write`. On a full disk, removes the file instead of leaving it outdated. */
function removeIfFull(path: string, write: () => void): void {
  try {
    write()
  } catch (error) {
    if (!isDiskFull(error)) throw error
    rmSync(path, { force: true })
  }
}

function makePrivate(path: string): void {
  try {
    chmodSync(path, 0o600)
  } catch {
    // The file belongs to another user, or its file system has no modes. Neither should keep the member down.
  }
}

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    // The next holder of the lock writes the file, or reports why it cannot.
    return ''
  }
}

function settingsIn(text: string): Settings | undefined {
  try {
    const found: unknown = JSON.parse(text)
    return typeof found === 'object' && found !== null ? (found as Settings) : undefined
  } catch {
    return undefined
  }
}

/**
 * Replaces the files that differ. Each changes atomically, since others may be reading it. All are written before the
 * first is renamed, so that a full disk does not part a certificate from its key.
 */
function replace(files: Readonly<Record<string, string>>): void {
  const changed = Object.entries(files).filter(([path, text]) => read(path) !== text)
  for (const [path, text] of changed) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    writeFileSync(`${path}.new`, text, { mode: 0o600 })
  }
  for (const [path] of changed) renameSync(`${path}.new`, path)
}
