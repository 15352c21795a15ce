// The servers of one contender: a single one, or a cluster on this machine. Figures are sums over the members.
import { setTimeout as delay } from 'node:timers/promises'
import { waitFor } from '../../test/support/wait.ts'
import { BenchServer } from './bench-server.mjs'
import { sized } from './brief.mjs'

const LEADER_TIMEOUT_MS = 20_000
const FIRST_GROUP_ID = 9001
/** Time for the servers to finish rendering the metrics, and for this process to read them. */
const SETTLE_MS = sized(1000, 0)

export class BenchCluster {
  #kind
  #servers

  /** `hasGroups`: each member runs with a group ID of its own, which needs root. `prefixOf` returns its `prefix`. */
  constructor(kind, { members = 1, hasGroups = false, prefixOf, ...options } = {}) {
    this.#kind = kind
    const names = members === 1 ? ['default'] : Array.from({ length: members }, (_, i) => `m${i + 1}`)
    this.#servers = names.map(
      (name, i) =>
        new BenchServer(kind, {
          name,
          groupId: hasGroups ? FIRST_GROUP_ID + i : undefined,
          prefix: prefixOf?.(),
          ...options,
        }),
    )
  }

  get servers() {
    return this.#servers
  }

  /** `moreFlags` override those of the constructor, for this start only. */
  async start(moreFlags = []) {
    const members = await Promise.all(this.#servers.map((server) => server.member()))
    await Promise.all(this.#servers.map((server) => server.start(members.join(), moreFlags)))
  }

  async stop() {
    await Promise.all(this.#servers.map((server) => server.stop()))
  }

  async close() {
    await Promise.all(this.#servers.map((server) => server.close()))
  }

  /** Returns the targets of the load: the `leader`, or `all` members. */
  async targets(where = 'leader') {
    if (where === 'all') return this.#servers.map(({ target }) => target)
    return [(await this.leaderFirst())[0].target]
  }

  /** Returns the servers, with the leader first. */
  async leaderFirst() {
    const servers = this.#servers
    if (servers.length === 1) return servers
    const findLeader = async () => {
      for (const server of servers)
        if (await server.isLeader()) return [server, ...servers.filter((other) => other !== server)]
    }
    return waitFor(`leader of ${this.#kind}`, findLeader, { timeoutMs: LEADER_TIMEOUT_MS, intervalMs: 50 })
  }

  /** Returns the user and system time of all members so far. */
  cpuSeconds() {
    return this.#servers.reduce((sum, server) => sum + server.cpuSeconds(), 0)
  }

  rssMib() {
    return this.#servers.reduce((sum, server) => sum + server.memory().rssMib, 0)
  }

  /**
   * Reads CPU time around the measured part. Also reads peak memory and, for our server, the delay of the event loop,
   * both from a second earlier on.
   */
  probe() {
    let cpuSeconds = 0
    return {
      begin: async () => {
        if (this.#kind === 'quorate') await this.#loopDelays()
        for (const server of this.#servers) server.resetPeak()
        await delay(SETTLE_MS)
        cpuSeconds = this.cpuSeconds()
      },
      end: async () => {
        const serverCpuSeconds = this.cpuSeconds() - cpuSeconds
        const peakMib = this.#servers.reduce((sum, server) => sum + server.memory().peakMib, 0)
        return { serverCpuSeconds, peakMib, ...(this.#kind === 'quorate' ? await this.#loopDelays() : {}) }
      },
    }
  }

  /** Returns the event-loop delays since the last call: the highest of any member. */
  async #loopDelays() {
    const pages = await Promise.all(this.#servers.map((server) => server.metrics()))
    const worstMs = (share) => {
      const line = new RegExp(`^quorate_event_loop_delay_seconds\\{quantile="${share}"\\} (.*)$`, 'm')
      return 1000 * Math.max(...pages.map((page) => Number(line.exec(page)?.[1])))
    }
    return { loopP999Ms: worstMs(0.999), loopMaxMs: worstMs(1) }
  }
}
