// Drops packets between the members of a cluster, with nftables. The benchmark runs in a network namespace of its own
// for that, which has only the loopback interface: the rules of the machine are not touched.
import { execFileSync, spawnSync } from 'node:child_process'
import { missingTool } from '../../scripts/tools.mjs'
import { sized } from './brief.mjs'

const TABLE = 'ip outages'
/** Set for the process inside the namespace. */
const INSIDE = 'QUORATE_BENCH_OWN_NETWORK'

const nft = (...commands) => execFileSync('nft', ['-f', '-'], { input: `${commands.join('\n')}\n` })

/** Returns the reason why packets cannot be dropped here; undefined when they can. */
export function missingPacketFilter() {
  const missing = ['nft', 'ip', 'unshare', 'setpriv'].map((tool) => missingTool(tool)).find(Boolean)
  if (missing !== undefined) return missing
  const isAllowed = process.getuid() === 0 && spawnSync('unshare', ['--net', 'nft', `add table ${TABLE}`]).status === 0
  return isAllowed ? undefined : 'a network of its own with nftables needs root'
}

/** Runs this program again in a new network namespace, and returns only there. */
export function enterOwnNetwork() {
  if (process.env[INSIDE] !== undefined) return void execFileSync('ip', ['link', 'set', 'lo', 'up'])
  const env = { ...process.env, [INSIDE]: '1' }
  const args = ['--net', 'setpriv', '--pdeathsig=TERM', ...process.argv, ...sized([], ['--brief'])]
  process.exit(spawnSync('unshare', args, { stdio: 'inherit', env }).status ?? 1)
}

export class PacketFilter {
  /**
   * Created before the `servers` start. All members have one address, so each connection is marked with the group of
   * the process that dialled it.
   */
  constructor(servers) {
    nft(
      `add table ${TABLE}`,
      `add chain ${TABLE} in { type filter hook input priority 0; }`,
      `add chain ${TABLE} out { type filter hook output priority 0; }`,
      ...servers.map(
        ({ groupId }) => `add rule ${TABLE} out ct state new meta skgid ${groupId} ct mark set ${groupId}`,
      ),
    )
  }

  /** Drops a share of the packets of each `[sender, receiver]`, whichever of them has dialled. */
  drop(directions, percent = 100) {
    const chance = percent < 100 ? `numgen random mod 100 < ${percent}` : ''
    const matches = directions.flatMap(([from, to]) => [
      `ct mark ${from.groupId} tcp dport ${to.peerPort}`,
      `ct mark ${to.groupId} tcp sport ${from.peerPort}`,
    ])
    nft(...matches.map((match) => `add rule ${TABLE} in ${match} ${chance} drop`))
  }

  close() {
    nft(`delete table ${TABLE}`)
  }
}
