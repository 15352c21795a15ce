// A Debian machine in a container, booted by a real systemd. It has its own processes, control group and network, which
// reaches nothing until a `Network` connects it. Its disk is an overlay in memory over the root file system of
// scripts/install/debian-machine.sh: it survives a reboot, and that file system never changes.
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Child } from '../../support/child.ts'
import type { CommandResult } from '../../support/etcdctl.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const ROOT_FILES = join(repositoryRoot, '.reference', 'debian-machine')
const ENVIRONMENT = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' }
/** Exit code of systemd-nspawn when its machine asks for a reboot. */
const REBOOT_CODE = 133

/**
 * Holds the disk and the network across reboots, in new namespaces. `$0` is ROOT_FILES, `$1` the host name, and `$2` the
 * control groups of version 2, which become the only ones.
 */
const HARDWARE = `set -e
ip link set lo up
mount --bind "$2" /sys/fs/cgroup
mount -t tmpfs tmpfs /run
mkdir /run/changes /run/work /run/disk
mount -t overlay overlay -o "lowerdir=$0,upperdir=/run/changes,workdir=/run/work" /run/disk
echo "$1" >/run/disk/etc/hostname
echo "127.0.0.1 localhost $1" >/run/disk/etc/hosts
echo ready
exec sleep infinity`

/**
 * Boots in the control group `$0`, on the hardware of process `$1`, with the host name `$2`. systemd would outlive a
 * killed nspawn, so both are in a namespace of processes that ends with this one. nspawn's own filter of system calls is
 * off, so that a unit meets only the filters that it asks for, as on a real host.
 */
const BOOT = `set -e
echo $$ >"$0/cgroup.procs"
SYSTEMD_SECCOMP=0 exec nsenter --target="$1" --mount --net unshare --pid --kill-child --mount-proc \\
  systemd-nspawn --boot --directory=/run/disk --machine="$2" --network-namespace-path=/proc/self/ns/net \\
  --capability=CAP_NET_ADMIN --quiet --register=no --keep-unit --console=pipe --link-journal=no \\
  --resolv-conf=off --timezone=off`

interface Boot {
  readonly container: Child
  readonly controlGroup: string
  /** Process ID of the machine's systemd, as seen from outside. */
  initPid?: number
}

export class Machine {
  readonly name: string
  readonly #workbench: Workbench
  readonly #hardware: Child
  #boot: Boot | undefined

  private constructor(workbench: Workbench, name: string, hardware: Child) {
    this.#workbench = workbench
    this.name = name
    this.#hardware = hardware
  }

  /** Boots a new machine, which exists as long as the workbench. */
  static async boot(workbench: Workbench, name: string): Promise<Machine> {
    const setup = ['sh', '-c', HARDWARE, ROOT_FILES, name, controlGroupRoot()]
    const hardware = workbench.spawn('unshare', ['--mount', '--net', ...setup])
    await waitFor(`the disk of ${name}`, () => hardware.stdout.includes('ready') || !hardware.running)
    if (!hardware.running) throw new Error(hardware.stderr)
    const machine = workbench.own(new Machine(workbench, name, hardware))
    await machine.#start()
    return machine
  }

  /** A process in the machine's network namespace. */
  get networkPid(): number {
    return this.#hardware.pid
  }

  /** Runs a script with `bash -e`, as root in /root. `inputPath` is a file outside the machine, for standard input. */
  async attempt(script: string, inputPath = '/dev/null'): Promise<CommandResult> {
    const initPid = this.#boot?.initPid
    if (initPid === undefined) throw new Error(`${this.name} is not running`)
    const enter = ['nsenter', `--target=${initPid}`, '--all', '--root', '--wdns=/root']
    const command = [...enter, 'bash', '-e', '-o', 'pipefail', '-c', script]
    const child = this.#workbench.spawn('sh', ['-c', 'exec "$@" <"$0"', inputPath, ...command], { env: ENVIRONMENT })
    const { code } = await within(`${this.name}: ${script}`, HANG_MS, child.exited)
    return { code, stdout: child.stdout, stderr: child.stderr }
  }

  /**
   * Like `attempt`; returns the output without its last line break.
   * @throws with the end of the journal when the script fails.
   */
  async run(script: string, inputPath?: string): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(script, inputPath)
    if (code === 0) return stdout.trimEnd()
    const journal = await this.attempt('journalctl --lines=20 --output=cat')
    throw new Error(`${this.name}: ${script}\nexit code ${code}\n${stdout}${stderr}\n${journal.stdout}`)
  }

  /** Copies a file into the machine, and creates its directory. A program that runs from `to` keeps its old file. */
  async copy(from: string, to: string, mode = '644'): Promise<void> {
    await this.run(`install -D --mode=${mode} /dev/stdin '${to}'`, from)
  }

  /** Returns the path by which this process reads a file on the machine's disk. */
  pathOf(file: string): string {
    return `/proc/${this.#hardware.pid}/root/run/disk${file}`
  }

  /** Shuts down in order, and boots again. Resolves once every unit has started or failed. */
  async reboot(): Promise<void> {
    const code = await this.#shutDown('reboot')
    if (code !== REBOOT_CODE) throw new Error(`${this.name} did not reboot: exit code ${code}`)
    await this.#start()
  }

  /** Boots again after `close`. */
  switchOn(): Promise<void> {
    return this.#start()
  }

  /** Turns the machine off at once. Idempotent. */
  async close(): Promise<void> {
    const boot = this.#boot
    if (boot === undefined) return
    this.#boot = undefined
    await boot.container.kill()
    const events = join(boot.controlGroup, 'cgroup.events')
    await waitFor(`the end of ${this.name}`, () => readFileSync(events, 'utf8').includes('populated 0'))
    removeControlGroup(boot.controlGroup)
  }

  async #shutDown(command: string): Promise<number | null> {
    const container = this.#boot?.container
    // The shutdown may end this command before it reports success.
    await this.attempt(`systemctl ${command}`)
    const { code } = await within(`the shutdown of ${this.name}`, HANG_MS, container!.exited)
    await this.close()
    return code
  }

  async #start(): Promise<void> {
    const controlGroup = mkdtempSync(join(ownControlGroup(), 'quorate-test-'))
    const args = ['-c', BOOT, controlGroup, String(this.#hardware.pid), this.name]
    const container = this.#workbench.spawn('sh', args, { env: ENVIRONMENT })
    const boot: Boot = (this.#boot = { container, controlGroup })
    boot.initPid = await waitFor(`systemd on ${this.name}`, () => {
      if (!container.running) throw new Error(`${this.name} did not boot: ${container.stdout}${container.stderr}`)
      return listeningInit(controlGroup)
    })
    const { stdout } = await this.attempt('systemctl is-system-running --wait')
    // A test finds out for itself whether its units have failed.
    if (!/^(running|degraded)$/m.test(stdout)) throw new Error(`${this.name} did not boot: ${stdout}`)
  }
}

/** Returns the process ID of the systemd in a control group, once it takes commands. */
function listeningInit(controlGroup: string): number | undefined {
  const processes = join(controlGroup, 'payload/init.scope/cgroup.procs')
  // Its children are here for a moment too, before they move to their units.
  const pids = existsSync(processes) ? readFileSync(processes, 'utf8').trim().split('\n') : []
  return pids.length === 1 && existsSync(`/proc/${pids[0]}/root/run/systemd/private`) ? Number(pids[0]) : undefined
}

/** Returns the mount point of the control groups of version 2. */
function controlGroupRoot(): string {
  return /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/self/mounts', 'utf8'))![1]!
}

function ownControlGroup(): string {
  return join(controlGroupRoot(), /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))![1]!)
}

function removeControlGroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeControlGroup(join(path, entry.name))
  rmdirSync(path)
}
