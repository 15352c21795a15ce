// One step of cliffs.mjs: three fresh members a round trip apart, perhaps a proxy, and a crowd (go/crowd) of one size.
import { freePort } from '../../test/support/ports.ts'
import { waitFor, within } from '../../test/support/wait.ts'
import { Workbench } from '../../test/support/workbench.ts'
import { BenchCluster } from './bench-cluster.mjs'
import { memoryOf } from './bench-server.mjs'
import { sized } from './brief.mjs'
import { cpuSecondsOf } from './measured-child.mjs'
import { RawClient } from './raw-client.mjs'

/** etcd's advice for the longest round trip: a heartbeat of one, and an election timeout of ten. */
const TIMING = ['--heartbeat-interval=200', '--election-timeout=2000']
/** Time of a step beyond its ramp and its measurement: for the preparation, the fault and the recovery. */
const SLACK_MS = 90_000

/** Faults that follow the ramp. Each gets the leader, the crowd's follower and the other one. */
export const FAULTS = {
  steady: undefined,
  restart: ([, follower]) => follower.restart(),
  'leader-death': ([leader]) => leader.stop('SIGKILL'),
  'leader-transfer': async ([leader, , other]) => {
    const body = JSON.stringify({ targetID: (await other.status()).header.member_id })
    const url = `http://127.0.0.1:${leader.port}/v3/maintenance/transfer-leadership`
    const response = await fetch(url, { method: 'POST', body })
    if (!response.ok) throw new Error(`the transfer failed: ${await response.text()}`)
  },
}

export class CrowdStep {
  #workbench = new Workbench()
  #settings
  #cluster
  /** The leader, the crowd's follower and the other one. */
  #servers
  #proxy
  #relays = []
  #port

  /** `settings`: the row, the size and the options of cliffs.mjs, and the paths of the programs `crowd` and `delay`. */
  constructor(contender, settings) {
    const { memoryMib, program, executable, rttMs } = settings
    this.#settings = settings
    this.#cluster = new BenchCluster(contender, {
      members: 3,
      program,
      executable,
      isBehindRelay: rttMs > 0,
      ...(contender === 'etcd'
        ? { flags: TIMING, prefix: ['env', `GOMEMLIMIT=${memoryMib}MiB`] }
        : { flags: [...TIMING, `--quorate-memory-limit=${memoryMib}MiB`] }),
    })
  }

  async open() {
    const { rttMs, at } = this.#settings
    const { servers } = this.#cluster
    for (const server of servers) await server.member()
    if (rttMs > 0) await this.#relay(servers.map((server) => `${server.peerPort}:${server.portBehindRelay}`))
    await this.#cluster.start()
    this.#servers = await this.#cluster.leaderFirst()
    this.#port = this.#servers[1].port
    if (at === 'proxy') await this.#startProxy(this.#servers[1])
  }

  /** Returns the result of go/crowd, with the `peakMib` of the largest server and the `cpuSeconds` of all. */
  async run() {
    const { rampSeconds, seconds, memoryMib, when } = this.#settings
    const result = await within('end of the step', (rampSeconds + seconds) * 1000 + SLACK_MS, this.#drive()).catch(
      (error) => ({ rate: 0, failures: { [error.message]: 1 } }),
    )
    const expected = [...this.#servers.slice(when === 'leader-death' ? 1 : 0), ...(this.#proxy ? [this.#proxy] : [])]
    const pids = expected.filter(({ running }) => running).map(({ pid }) => pid)
    for (const { running, log, stderr } of expected)
      if (!running) result.failures[`a server exited: ${(log ?? stderr).slice(-2000)}`] = 1
    if (this.#relays.some(({ stderr }) => stderr !== '')) result.failures['the relay could not accept a connection'] = 1
    const peakMib = Math.max(...pids.map((pid) => memoryOf(pid).peakMib))
    if (peakMib > memoryMib) result.failures['over the memory limit'] = 1
    return { ...result, peakMib, cpuSeconds: pids.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0) }
  }

  /** Warnings and errors of the servers. */
  get logs() {
    return [...this.#servers.map(({ log }) => log), this.#proxy?.stderr ?? ''].join('\n')
  }

  async close() {
    this.#proxy?.signal('SIGKILL')
    await this.#cluster.close()
    await this.#workbench.close()
  }

  async #drive() {
    const { crowd, kind, size, rampSeconds, seconds, rttMs, when } = this.#settings
    const fault = FAULTS[when]
    const child = this.#workbench.spawn(crowd, [
      `-kind=${kind}`,
      `-size=${size}`,
      `-endpoint=127.0.0.1:${this.#port}`,
      `-bystander=127.0.0.1:${this.#servers[2].port}`,
      `-ramp=${rampSeconds}s`,
      `-duration=${seconds}s`,
      `-prompt=${sized(1000 + 12 * rttMs, 30_000)}ms`,
      `-fault=${fault !== undefined}`,
    ])
    let faultSeconds
    if (fault !== undefined) {
      await readyLine(child, rampSeconds * 1000 + SLACK_MS)
      const startedMs = performance.now()
      await fault(this.#servers)
      faultSeconds = (performance.now() - startedMs) / 1000
      child.write('\n')
    }
    if ((await child.exited).code !== 0) throw new Error(`the crowd failed: ${child.stderr.slice(0, 1000)}`)
    return { ...JSON.parse(child.stdout.trim().split('\n').at(-1)), faultSeconds }
  }

  async #relay(pairs) {
    const { delay, rttMs } = this.#settings
    this.#relays.push(this.#workbench.spawn(delay, [`-rtt=${rttMs}ms`, ...pairs]))
    await readyLine(this.#relays.at(-1), SLACK_MS)
  }

  /** The proxy is beside the crowd, and a round trip from its member. */
  async #startProxy(member) {
    const memberPort = this.#settings.rttMs > 0 ? await freePort() : member.port
    if (memberPort !== member.port) await this.#relay([`${memberPort}:${member.port}`])
    this.#port = await freePort()
    this.#proxy = this.#workbench.spawn(...member.proxyCommand(this.#port, `127.0.0.1:${memberPort}`))
    const client = await waitFor('the proxy', () => RawClient.open(this.#port).catch(() => undefined))
    client.close()
  }
}

async function readyLine(child, timeoutMs) {
  await waitFor('"ready"', () => child.stdout.includes('ready') || !child.running, { timeoutMs, intervalMs: 50 })
  if (!child.running) throw new Error(child.stderr)
}
