// Scripted runs of the simulated cluster: the same servers, disks and network, with the steps of a test in place of
// drawn ones. Scripts assert with node:assert, since tap's hooks would take the exceptions of simulated processes.

import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { ProcessClock } from '../client/clock.ts'
import { Bystander } from './bystander.ts'
import { CLUSTER, Client, KV, MAINTENANCE, type Rpc } from './client.ts'
import { Machine } from './machine.ts'
import { BASE_FLAGS, type FixedScenario } from './scenario.ts'
import { simulate } from './simulate.ts'
import type { World } from './world.ts'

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

export type Script = (stage: Stage) => Promise<void>
export type Three = [Machine, Machine, Machine]

export class Stage {
  readonly world: World
  readonly client: Client

  constructor(world: World) {
    this.world = world
    this.client = this.newClient('script')
  }

  newClient(name: string): Client {
    return new Client(this.world, new ProcessClock(this.world.timeline), name)
  }

  /** Starts a bystander on a connection of its own. */
  bystander(at: Machine, gapMs?: number): Promise<Bystander> {
    return new Bystander(this.world, this.newClient('bystander'), at).start(gapMs)
  }

  /** Adds a machine that is not started. */
  newMachine(): Machine {
    const { machines } = this.world
    machines.push(new Machine(this.world, machines.length + 1))
    return machines.at(-1)!
  }

  /** Returns the flags that list the machines. */
  flags(state: string, machines = this.world.machines): string[] {
    const list = machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`)
    return [`--initial-cluster=${list.join()}`, `--initial-cluster-state=${state}`]
  }

  /** Resolves when the members of a new cluster serve. */
  async bootstrap(count: number, state = 'new'): Promise<Machine[]> {
    const machines = Array.from({ length: count }, () => this.newMachine())
    for (const machine of machines) machine.start(this.flags(state))
    await this.serving(...machines)
    return machines
  }

  /** Like `bootstrap`, without supervisors. */
  async bootstrapOnce(count: number, state = 'new', ...flags: string[]): Promise<Machine[]> {
    const machines = Array.from({ length: count }, () => this.newMachine())
    await Promise.all(machines.map((machine) => this.serve(machine, [...this.flags(state), ...flags])))
    return machines
  }

  /** Starts a member once, and resolves when it serves. */
  serve(machine: Machine, flags = machine.flags): Promise<void> {
    machine.startOnce(flags)
    return this.serving(machine)
  }

  /** Starts a member once, and kills it within a millisecond of a line in its log. */
  async killAt(machine: Machine, line: string): Promise<void> {
    machine.startOnce()
    await this.until(`${machine.name} to log "${line}"`, () => machine.log.includes(line), 1)
    assert(machine.process !== undefined, `${machine.name} has exited after "${line}"`)
    machine.kill()
  }

  async until(what: string, isDone: () => boolean | Promise<boolean>, intervalMs = 50): Promise<void> {
    const { timeline, machines } = this.world
    for (const endMs = timeline.nowMs + PATIENCE_MS; !(await isDone()); await timeline.sleep(intervalMs))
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

  /** Makes a call that must succeed. */
  async call<Req, Res>(to: Machine, rpc: Rpc<Req, Res>, request: Req): Promise<Res> {
    const outcome = await this.client.call(to, rpc, request)
    if (typeof outcome === 'string') assert.fail(`${rpc.path} at ${to.name}: ${outcome}`)
    return outcome
  }

  /** Repeats a call until it succeeds. */
  async retry<Req, Res>(to: Machine, rpc: Rpc<Req, Res>, request: Req): Promise<Res> {
    let response: Res | undefined
    await this.until(`${rpc.path} at ${to.name}`, async () => {
      const outcome = await this.client.call(to, rpc, request)
      if (typeof outcome !== 'string') response = outcome
      return response !== undefined
    })
    return response!
  }

  /** Repeats a put until it is acknowledged. */
  async put(to: Machine, key: string, value: string | Uint8Array = 'v'): Promise<void> {
    await this.retry(to, KV.put, putOf(key, value))
  }

  /** Counts the keys with a prefix, by a linearizable read. */
  async count(at: Machine, prefix: string): Promise<number> {
    const range = { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`), countOnly: true }
    return (await this.retry(at, KV.range, messageOf(etcdserverpb.RangeRequest, range))).count
  }

  /** Resolves with their IDs once `at` lists exactly these members, all as voters. */
  async voters(at: Machine, machines = this.world.machines): Promise<bigint[]> {
    const names = machines
      .map(({ name }) => name)
      .sort()
      .join()
    let ids: bigint[] = []
    await this.until(`the voters ${names}`, async () => {
      const { members } = await this.retry(at, CLUSTER.memberList, new etcdserverpb.MemberListRequest())
      ids = members.map(({ id }) => id).sort()
      const listed = members.map(({ name, isLearner }) => (isLearner ? '' : name))
      return listed.sort().join() === names
    })
    return ids
  }

  /** Asserts that all members have the same hash, once they have the same revision. */
  async checkHashes(): Promise<void> {
    const hashOf = (machine: Machine) => this.retry(machine, MAINTENANCE.hashKv, new etcdserverpb.HashKVRequest())
    let hashes: etcdserverpb.HashKVResponse[] = []
    await this.until('the same revision on all members', async () => {
      hashes = await Promise.all(this.world.machines.map(hashOf))
      return new Set(hashes.map(({ header }) => header!.revision)).size === 1
    })
    assert.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'the hashes differ')
  }
}

export const putOf = (key: string, value: string | Uint8Array = 'v'): etcdserverpb.PutRequest =>
  messageOf(etcdserverpb.PutRequest, { key: Buffer.from(key), value: Buffer.from(value) })

/** Runs a script, and resolves with its failures. Members may exit. `VERBOSE=1` prints the timeline. */
export async function play(script: Script, scenario: FixedScenario = {}, seed = 1): Promise<readonly string[]> {
  const { violations } = await simulate(seed, {
    scenario: { ...PLAIN, ...scenario },
    script: (world) => script(new Stage(world)),
    ...(process.env['VERBOSE'] === '1' && { print: (line) => console.log(line) }),
  })
  return violations
}

/** Runs all scripts of a test file, with `flags` for every member. Then loads tap, and reports them. */
export async function playAll(scripts: Readonly<Record<string, Script>>, ...flags: string[]): Promise<void> {
  const results = new Map<string, readonly string[]>()
  for (const [name, script] of Object.entries(scripts))
    results.set(name, await play(script, { flags: [...BASE_FLAGS, ...flags] }))
  const { default: t } = await import('tap')
  for (const [name, failures] of results) t.same(failures, [], name)
}
