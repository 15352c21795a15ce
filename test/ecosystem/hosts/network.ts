// A private network between machines: a bridge in a namespace of its own, with no route to anywhere else. The test
// reaches a machine's port through a relay on that bridge.
import { execFileSync } from 'node:child_process'
import type { ListenOptions } from 'node:net'
import { join } from 'node:path'
import type { Child } from '../../support/child.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'
import type { Machine } from './machine.ts'

/** Reserved for documentation by RFC 5737. */
const SUBNET = '192.0.2'
const BRIDGE = `set -e
ip link add switch type bridge
ip address add ${SUBNET}.254/24 dev switch
ip link set switch up
echo ready
exec sleep infinity`

/** Passes each connection on. Arguments: the options of `listen` and of `connect`, in JSON. */
const RELAY = `const net = require('node:net')
const [from, to] = process.argv.slice(1).map((text) => JSON.parse(text))
net.createServer((client) => {
  const server = net.connect({ ...to, noDelay: true })
  require('node:stream').pipeline(client, server, client, () => {})
}).listen(from, () => console.log('ready'))`

export class Network {
  readonly #workbench: Workbench
  readonly #bridge: Child
  #machineCount = 0

  private constructor(workbench: Workbench, bridge: Child) {
    this.#workbench = workbench
    this.#bridge = bridge
  }

  /** The network exists as long as the workbench. */
  static async open(workbench: Workbench): Promise<Network> {
    const bridge = workbench.spawn('unshare', ['--net', 'sh', '-c', BRIDGE])
    await waitFor('the bridge', () => bridge.stdout.includes('ready') || !bridge.running)
    if (!bridge.running) throw new Error(bridge.stderr)
    return new Network(workbench, bridge)
  }

  /** Gives a machine the interface eth0, and returns its address. Both survive a reboot. */
  connect(machine: Machine): string {
    const number = ++this.#machineCount
    const address = `${SUBNET}.${number}`
    configure(this.#bridge.pid, [
      `link add port${number} type veth peer name eth0 netns ${machine.networkPid}`,
      `link set port${number} master switch up`,
    ])
    configure(machine.networkPid, [`address add ${address}/24 dev eth0`, 'link set eth0 up'])
    return address
  }

  /** Returns a gRPC target by which this process reaches a port. TLS expects the name `localhost` there. */
  async reach(address: string, port: number): Promise<string> {
    const path = join(this.#workbench.directory(), 'relay')
    await this.#relay(this.#bridge.pid, { path }, { host: address, port })
    return `unix:${path}`
  }

  /** Lets a machine reach a port of this process's 127.0.0.1 at its own. That survives a reboot. */
  async lend(machine: Machine, port: number): Promise<void> {
    const [socket, address] = [{ path: join(this.#workbench.directory(), 'relay') }, { host: '127.0.0.1', port }]
    await Promise.all([this.#relay(machine.networkPid, address, socket), this.#relay(process.pid, socket, address)])
  }

  /** Starts a relay in the network namespace of a process. Unix sockets lead out of it. */
  async #relay(pid: number, from: ListenOptions, to: ListenOptions): Promise<void> {
    const relay = [process.execPath, '--input-type=commonjs', '--eval', RELAY, JSON.stringify(from), JSON.stringify(to)]
    const child = this.#workbench.spawn('nsenter', [`--target=${pid}`, '--net', ...relay])
    await waitFor('the relay', () => child.stdout.includes('ready'), { detail: () => child.stderr })
  }
}

/** Runs commands of `ip` in the network namespace of a process. */
function configure(pid: number, commands: readonly string[]): void {
  execFileSync('nsenter', [`--target=${pid}`, '--net', 'ip', '-batch', '-'], { input: `${commands.join('\n')}\n` })
}
