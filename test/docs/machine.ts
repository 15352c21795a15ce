// Machines for the examples of the documents: each has its own network, processes and files, and root can do everything
// that a page describes. Written files, except for caches, are in memory and vanish with the machine.
import { spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync, rmSync, writeFileSync, readdirSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { Child, cleanEnvironment } from '../support/child.ts'
import { findTool, missing, repositoryRoot } from '../support/repository.ts'
import { waitFor } from '../support/wait.ts'
import type { Workbench } from '../support/workbench.ts'
import { LogCheck } from '../support/log-check.ts'

/** Time limit of one script. */
const SCRIPT_TIMEOUT_S = 280
/** Working directory of scripts. */
export const HOME = '/var/home'

/** Waits for the members that etcdctl uses, up to the time limit of a script. */
export const HEALTHY =
  'until ETCDCTL_DIAL_TIMEOUT=5s ETCDCTL_COMMAND_TIMEOUT=5s etcdctl endpoint health >/dev/null 2>&1; do sleep 0.2; done'

/**
 * Returns a script that waits until every endpoint allows changes of members, which needs connections that are five
 * seconds old. Only then is a second member at the `peerUrl` of an existing one refused as a duplicate.
 */
export const changeable = (peerUrl: string): string => `for endpoint in \${ETCDCTL_ENDPOINTS//,/ }; do
  until [[ $(ETCDCTL_ENDPOINTS=$endpoint etcdctl member add twin --peer-urls=${peerUrl} 2>&1) == *'already exist'* ]]
  do sleep 0.5; done
done`

/** `$0` is the repository. It and the directories that examples write to are overlays over those of the host. */
const SETUP = `set -e
mount -t tmpfs tmpfs /run
for directory in /etc /mnt /usr/local /var "$0"; do
  mkdir -p "/run/upper$directory" "/run/work$directory"
  mount -t overlay overlay -o "lowerdir=$directory,upperdir=/run/upper$directory,workdir=/run/work$directory" "$directory"
done
[ -x "$0/bin/quorate.js" ]
mkdir -p ${HOME} /usr/local/bin
ip link set lo up
`

const namespaces = (script: string): string[] => [
  ...['-n', '-m', '--pid', '--fork', '--kill-child', '--mount-proc'],
  ...['bash', '-c', script, repositoryRoot],
]

/** Reason why machines cannot be created here; false when they can. `tools` are needed on them. */
export const missingMachines = (...tools: readonly string[]): string | false => {
  const missingProgram = missing(...tools)
  if (missingProgram !== false) return missingProgram
  const { error, status, stderr } = spawnSync('unshare', namespaces(`${SETUP}ip link add type veth`), {
    encoding: 'utf8',
  })
  if (status === 0) return false
  const reason = error?.message ?? stderr.trim().split('\n').at(-1)
  return `no machines can be made here (needs root, iproute2 and overlayfs): ${reason}`
}

export class Machine {
  readonly #holder: Child
  #scripts = 0

  private constructor(holder: Child) {
    this.#holder = holder
  }

  /**
   * Creates a machine, which exists as long as the workbench. Its commands: Node.js, those of etcd 3.5, and `quorate`.
   */
  static async start(workbench: Workbench): Promise<Machine> {
    // The shell keeps running: the first process must collect the exit codes of orphaned ones, or they would stay as
    // zombies.
    const holder = workbench.spawn('unshare', namespaces(`${SETUP}echo ready\nread -r _`))
    await waitFor('a machine', () => holder.stdout.includes('ready') || !holder.running, {
      detail: () => holder.stderr,
    })
    if (!holder.running) throw new Error(holder.stderr)
    const machine = new Machine(holder)
    workbench.own({ close: () => machine.#checkOutputs() })
    const tools = ['etcd', 'etcdctl', 'etcdutl'].flatMap((name) => findTool(name, '3.5') ?? [])
    // Some machines already have Node.js in this directory.
    await machine.run(`cd /usr/local/bin
for tool in ${[process.execPath, ...tools].join(' ')}; do
  [ "$tool" -ef "$(basename "$tool")" ] || ln -sf "$tool" .
done
ln -sf ${repositoryRoot}/bin/quorate.js quorate`)
    return machine
  }

  /** Creates one machine per address, in one network. */
  static async startNetwork(workbench: Workbench, addresses: readonly string[]): Promise<Machine[]> {
    const machines = await Promise.all(addresses.map(() => Machine.start(workbench)))
    const [first, ...others] = machines as [Machine, ...Machine[]]
    await first.run(`ip link add eth0 type bridge\nip addr add ${addresses[0]}/24 dev eth0\nip link set eth0 up`)
    for (const [i, other] of others.entries()) {
      const cable = `ip link add port${i} type veth peer name eth0 netns ${other.#holder.pid}`
      const { status, stderr } = spawnSync('nsenter', [first.#space('net'), ...cable.split(' ')], { encoding: 'utf8' })
      if (status !== 0) throw new Error(stderr)
      await first.run(`ip link set port${i} master eth0 up`)
      await other.run(`ip addr add ${addresses[i + 1]}/24 dev eth0\nip link set eth0 up`)
    }
    return machines
  }

  /**
   * Runs a script as root; its background processes continue. Returns the output.
   * @throws when any command fails.
   */
  async run(script: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
    // A background process would keep a pipe open.
    const output = `/run/output-${this.#scripts++}`
    // Without --norc, an outermost bash whose input is a socket reads bashrc.
    const shell = `cd ${HOME}; exec timeout ${SCRIPT_TIMEOUT_S} bash --norc -eu -o pipefail -c "$1" >${output} 2>&1`
    const spaces = [this.#space('net'), this.#space('mount', 'mnt'), this.#space('pid', 'pid_for_children')]
    const child = new Child('nsenter', [...spaces, 'bash', '--norc', '-c', shell, 'bash', script], {
      env: {
        ...cleanEnvironment(),
        HOME,
        // The host's code cache. Without one, each start of quorate compiles it.
        XDG_CACHE_HOME: join(homedir(), '.cache'),
        PATH: `/usr/local/bin:${process.env['PATH'] ?? ''}`,
        ETCDCTL_API: '3',
        // The defaults are for a machine without other load. A login must finish within the dial timeout.
        ETCDCTL_COMMAND_TIMEOUT: '60s',
        ETCDCTL_DIAL_TIMEOUT: '30s',
        ...env,
      },
    })
    child.endInput()
    const { code } = await child.exited
    const printed = readFileSync(this.path(output), 'utf8')
    if (code !== 0) throw new Error(`code ${code} of\n${script}\n${printed}${child.stderr}${this.#jobLogs()}`)
    return printed
  }

  /**
   * Runs `script` in the background. Resolves with a function that sends it SIGTERM and waits until it has exited.
   */
  async begin(script: string, env: Readonly<Record<string, string>> = {}): Promise<() => Promise<unknown>> {
    const job = `/run/job-${this.#scripts}`
    // With job control it has its own process group.
    await this.run(`set -m\n{\n${script}\n} >${job}.log 2>&1 &\necho $! >${job}`, env)
    const isThere = `kill -s 0 -- -$(cat ${job}) 2>/dev/null`
    return () => this.run(`kill -- -$(cat ${job})\nwhile ${isThere}; do sleep 0.05; done`)
  }

  /** Writes a file, replacing an existing file or link. */
  write(file: string, text: string, mode = 0o644): void {
    // Absolute links would lead to files outside of the machine.
    rmSync(this.path(file), { force: true })
    writeFileSync(this.path(file), text, { mode, flag: 'wx' })
  }

  /** Adds a command, as a script for `sh`. */
  program(name: string, text: string): void {
    this.write(`/usr/local/bin/${name}`, `#!/bin/sh\n${text}\n`, 0o755)
  }

  /** Returns the path of a machine's file for this process. */
  path(file: string): string {
    return join('/proc', String(this.#holder.pid), 'root', file)
  }

  /** Copies a file of the working directory to other machines, like `scp`. */
  send(file: string, others: readonly Machine[]): void {
    for (const other of others) copyFileSync(this.path(join(HOME, file)), other.path(join(HOME, file)))
  }

  /** Returns the last output of each background script, since a script often fails by waiting for one. */
  #jobLogs(): string {
    const names = readdirSync(this.path('/run')).filter((name) => /^job-.*\.log$/.test(name))
    return names.map((name) => `\n${name}: ${readFileSync(this.path(`/run/${name}`), 'utf8').slice(-3000)}`).join('')
  }

  /** Members that scripts start write to these files, among other programs. */
  #checkOutputs(): void {
    if (!this.#holder.running) return
    for (const name of readdirSync(this.path('/run')).filter((name) => /^output-|^job-.*\.log$/.test(name)))
      new LogCheck(['bash']).listener()(readFileSync(this.path(`/run/${name}`), 'utf8'))
  }

  #space(flag: string, file = flag): string {
    return `--${flag}=/proc/${this.#holder.pid}/ns/${file}`
  }
}
