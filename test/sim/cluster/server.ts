// A real server on a simulated clock, with its state in memory and without ports. Tests get its member in two steps, so
// that they can look at the recovered state, or hold the log, before consensus starts.

import assert from 'node:assert'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import type { Member, MemberOptions, MemberParts } from '#src/member/index.ts'
import { type ConfigOutcome, type ServerConfig, loadConfig } from '#src/server/config/index.ts'
import { MemoryBudget, Server, type ServerEnvironment } from '#src/server/index.ts'
import { MetricsRegistry } from '#src/telemetry/metrics/index.ts'
import { SimFileSystem } from '../../support/sim-file-system.ts'
import { LeftOpen } from '../server/left-open.ts'

const GIB = 2 ** 30

export interface ServerSettings {
  readonly flags?: readonly string[]
  /** Options of the member that no flag sets. */
  readonly options?: Partial<MemberOptions>
  /** Replacements for parts of the member. */
  readonly parts?: Partial<MemberParts>
  /** Limit of the cache of rows, which may be below that of the smallest memory limit. */
  readonly cacheBytes?: number
}

export type Host = Required<Pick<ServerEnvironment, 'clock' | 'logger' | 'storage' | 'peers' | 'onFatal' | 'onRemoved'>>

export interface SimServer {
  readonly server: Server
  readonly member: Member
  readonly memory: MemoryBudget
  /** Parts from which the server has built the member. */
  readonly state: MemberParts
  /** Continues `Server.open`, and settles with it. */
  open(): Promise<void>
}

export const peerUrl = (name: string): string => `http://${name}:1`

/** Returns the flags that bootstrap a cluster of `names`. */
export const bootstrapFlags = (names: readonly string[], token = 'token'): string[] => [
  `--initial-cluster=${names.map((name) => `${name}=${peerUrl(name)}`).join()}`,
  `--initial-cluster-token=${token}`,
]

/** Runs `Server.open` until the member is built and connected. The caller advances the clock. */
export function createServer(name: string, host: Host, settings: ServerSettings): Promise<SimServer> {
  const config = configOf(name, settings.flags ?? [])
  const memory = new MemoryBudget(config, {
    availableBytes: 4 * GIB,
    source: 'machine',
    heapLimitBytes: 4 * GIB,
    share: 1,
    residentBytes: () => 0,
  })
  if (settings.cacheBytes !== undefined) Object.assign(memory.shares, { row_cache: settings.cacheBytes })
  const random = seededRandom(1)
  const leftOpen = new LeftOpen({
    ...host,
    fs: new SimFileSystem({ random }),
    directories: {
      inspect: missing,
      probe: missing,
      freeBytes: missing,
      disk: missing,
      files: missing,
      closeToOthers: missing,
      hold: missing,
    },
  })
  return new Promise((resolve, reject) => {
    let state: MemberParts
    const server = new Server(config, {
      ...leftOpen.env,
      memory,
      random,
      busyPoll: { begin: () => undefined, end: () => undefined },
      lookup: async (hostname) => hostname,
      resolver: { addresses: missing, services: missing },
      machine: { nodeVersion: '', os: 'linux', arch: 'amd64', processors: { usable: 1, present: 1 } },
      metrics: new MetricsRegistry(),
      openFilesMax: 20_000,
      onReopen: () => assert.fail('two key indexes do not fit'),
      memberHooks: {
        adjust: (parts, options) => [(state = { ...parts, ...settings.parts }), { ...options, ...settings.options }],
        beforeOpen: (member) =>
          new Promise((resume) => {
            const open = (): Promise<void> => {
              resume()
              return opening
            }
            resolve({ server, member, memory, state, open })
          }),
      },
    })
    leftOpen.check(server, (text) => assert.fail(`${name} ${text}`))
    const opening = server.open()
    opening.catch(reject)
  })
}

/** Outcomes by command line. A sweep starts the same few servers for every seed. */
const parsed = new Map<string, ConfigOutcome>()

function configOf(name: string, flags: readonly string[]): ServerConfig {
  const words = [
    `--name=${name}`,
    `--initial-advertise-peer-urls=${peerUrl(name)}`,
    `--advertise-client-urls=http://${name}:2`,
    ...flags,
  ]
  const loaded = parsed.get(words.join(' ')) ?? loadConfig(words, {}, () => EMPTY_BYTES)
  parsed.set(words.join(' '), loaded)
  if (loaded.kind !== 'run')
    throw new Error(`wrong flags ${words.join(' ')}: ${loaded.stderr} ${JSON.stringify(loaded.lines)}`)
  return { ...loaded.config, listenPeerUrls: [], listenClientUrls: [] }
}

const missing = (): never => {
  throw new Error('not simulated')
}
