// Scripted runs of the simulated cluster: the same servers, disks and network, with the steps of a test in place of
// drawn ones. Scripts assert with node:assert, since tap's hooks would take the exceptions of simulated processes.

import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.js'
import { ProcessClock } from '../client/clock.js'
import { Client, KV } from './client.js'
import { Machine } from './machine.js'
import { BASE_FLAGS, type FixedScenario } from './scenario.js'
import { simulate } from './simulate.js'
import type { World } from './world.js'

/** Simulated time after which a wait fails. */
const PATIENCE_MS = 120_000

const PLAIN: FixedScenario = {
  log: 'usual',
  hasAuth: false,
  diskBytes: 64 * 1024 * 1024,
  lookMs: 0,
  flags: BASE_FLAGS,
  features: [],
}

export class Stage {
  readonly world: World
  readonly client: Client

  constructor(world: World) {
    this.world = world
    this.client = new Client(world, new ProcessClock(world.timeline), 'script')
  }

  /** Adds a machine that is not started. */
  newMachine(): Machine {
    const { machines } = this.world
    machines.push(new Machine(this.world, machines.length + 1))
    return machines.at(-1)!
  }

  /** Returns the flags that list all machines. */
  flags(state: string): string[] {
    const list = this.world.machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`)
    return [`--initial-cluster=${list.join()}`, `--initial-cluster-state=${state}`]
  }

  /** Resolves when the members of a new cluster serve. */
  async bootstrap(count: number, state = 'new'): Promise<Machine[]> {
    const machines = Array.from({ length: count }, () => this.newMachine())
    for (const machine of machines) machine.start(this.flags(state))
    await this.serving(...machines)
    return machines
  }

  async until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const { timeline, machines } = this.world
    for (const endMs = timeline.nowMs + PATIENCE_MS; !(await isDone()); await timeline.sleep(50))
      assert(
        timeline.nowMs < endMs,
        `still waiting for ${what}; ${machines.flatMap(({ exits }) => exits.slice(-1)).join('; ')}`,
      )
  }

  serving(...machines: Machine[]): Promise<void> {
    return this.until('members to serve', () => machines.every(({ isServing }) => isServing))
  }

  /** Resolves with the cause of the machine's next exit. */
  async exit(machine: Machine): Promise<string> {
    const { length } = machine.exits
    await this.until(`${machine.name} to exit`, () => machine.exits.length > length)
    return machine.exits.at(-1)!
  }

  /** Repeats a put until it is acknowledged. */
  put(to: Machine, key: string, value: string | Uint8Array = 'v'): Promise<void> {
    const request = messageOf(etcdserverpb.PutRequest, { key: Buffer.from(key), value: Buffer.from(value) })
    return this.until(
      `a put at ${to.name}`,
      async () => typeof (await this.client.call(to, KV.put, request)) !== 'string',
    )
  }

  /** Counts the keys with a prefix, by a linearizable read. */
  async count(at: Machine, prefix: string): Promise<number> {
    const range = { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`), countOnly: true }
    let count = -1
    await this.until(`a read at ${at.name}`, async () => {
      const response = await this.client.call(at, KV.range, messageOf(etcdserverpb.RangeRequest, range))
      if (typeof response !== 'string') count = response.count
      return count >= 0
    })
    return count
  }
}

/** Runs a script, and resolves with its failures. Members may exit. `VERBOSE=1` prints the timeline. */
export async function play(
  script: (stage: Stage) => Promise<void>,
  scenario: FixedScenario = {},
  seed = 1,
): Promise<readonly string[]> {
  const { violations } = await simulate(seed, {
    scenario: { ...PLAIN, ...scenario },
    script: (world) => script(new Stage(world)),
    ...(process.env['VERBOSE'] === '1' && { print: (line) => console.log(line) }),
  })
  return violations
}
