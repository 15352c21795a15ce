// A separate network namespace for programs that query the machine's name servers: it has only the loopback interface,
// with the test's name server on port 53. Queries reach neither the machine's resolver nor any other.
import { spawnSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Zone } from '#support/host/dns.ts'
import type { Child } from './child.ts'
import { waitFor } from './wait.ts'
import type { Workbench } from './workbench.ts'

/**
 * Runs in the new namespaces; `/run` has the sockets of other resolvers (nscd, systemd-resolved). `$0` is resolv.conf.
 */
const SETUP = `set -e
ip link set lo up
real=$(readlink -f /etc/resolv.conf)
mount -t tmpfs tmpfs /run
case "$real" in /run/*) mkdir -p "$(dirname "$real")"; : > "$real";; esac
mount --bind "$0" "$real"
printf 'hosts: files dns\\n' > /run/nsswitch.conf
if [ -e "$0.hosts" ]; then mount --bind "$0.hosts" /etc/hosts; fi
if [ -e /etc/nsswitch.conf ]; then mount --bind /run/nsswitch.conf /etc/nsswitch.conf; fi
exec "$@"`

/** Returns why the namespace cannot be created here; false when it can. */
export const missingOwnNetwork = (): string | false => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'a network of its own needs Linux and root'
  const { status } = spawnSync('unshare', ['-n', '-m', 'sh', '-c', SETUP, '/dev/null', 'nsenter', '--version'])
  return status === 0 ? false : 'no network of its own can be made here (unshare, nsenter, ip, mount)'
}

export class OwnNetwork {
  readonly #holder: Child
  readonly #zonePath: string

  private constructor(holder: Child, zonePath: string) {
    this.#holder = holder
    this.#zonePath = zonePath
  }

  /**
   * Resolves once names of the zone can be resolved inside. It exists as long as the workbench. `settings` are more
   * lines of resolv.conf, and `hosts` replaces the hosts file.
   */
  static async open(workbench: Workbench, zone: Zone, settings = '', hosts?: string): Promise<OwnNetwork> {
    const directory = workbench.directory()
    writeFileSync(join(directory, 'resolv.conf'), `nameserver 127.0.0.1\noptions timeout:1 attempts:1\n${settings}`)
    if (hosts !== undefined) writeFileSync(join(directory, 'resolv.conf.hosts'), hosts)
    const zonePath = join(directory, 'zone.json')
    writeFileSync(zonePath, JSON.stringify(zone))
    const server = [process.execPath, join(import.meta.dirname, 'name-server.ts'), zonePath]
    const args = ['-n', '-m', 'sh', '-c', SETUP, join(directory, 'resolv.conf'), ...server]
    const holder = workbench.spawn('unshare', args)
    await waitFor('the name server', () => holder.stdout.includes('ready') || !holder.running, {
      detail: () => holder.stderr,
    })
    if (!holder.running) throw new Error(holder.stderr)
    return new OwnNetwork(holder, zonePath)
  }

  /** Replaces all records. */
  change(zone: Zone): void {
    writeFileSync(`${this.#zonePath}.next`, JSON.stringify(zone))
    renameSync(`${this.#zonePath}.next`, this.#zonePath)
  }

  /** Returns program and arguments that run the given ones inside. */
  command(path: string, args: readonly string[]): [string, string[]] {
    return ['nsenter', ['-t', String(this.#holder.pid), '-n', '-m', '--', path, ...args]]
  }
}
