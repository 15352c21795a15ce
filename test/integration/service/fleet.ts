// The instances of a service (`instance.mjs`) as real processes, for tests and for bench/service.mjs. It needs Linux.
import { cpSync, readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Child, type Exit, cleanEnvironment } from '../../support/child.ts'
import { freePortPair } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

/** A variable that members inherit. It identifies them even after their program has died. */
export const MARK = 'SERVICE_INSTANCE'
/** A member changes its title once it has loaded. */
const MEMBER_COMMAND = /member\.js|^etcd\b/

/** Returns the running processes whose variable `MARK` has this value, and whose command line matches. */
export function markedPids(value: string, command = /./): number[] {
  const read = (pid: string, file: string): string => {
    try {
      return readFileSync(`/proc/${pid}/${file}`, 'utf8')
    } catch {
      // The process has ended, or belongs to another user.
      return ''
    }
  }
  const mark = `${MARK}=${value}\0`
  return readdirSync('/proc')
    .filter((pid) => /^\d+$/.test(pid) && command.test(read(pid, 'cmdline')) && read(pid, 'environ').includes(mark))
    .map(Number)
}

/** Runs Node.js in a project that has the package. */
export interface Platform {
  readonly cwd: string
  /** Windows has no signal that asks a process to stop. */
  readonly hasSignals: boolean
  start(args: readonly string[], env: Record<string, string>): { child: Child; output: () => string }
}

export const thisNode = (workbench: Workbench, cwd: string): Platform => ({
  cwd,
  hasSignals: true,
  start(args, env) {
    // The code cache belongs to this installation, and so should go with it.
    const child = workbench.spawn(process.execPath, args, {
      cwd,
      env: { ...cleanEnvironment(), XDG_CACHE_HOME: cwd, ...env },
    })
    return { child, output: () => child.stdout }
  },
})

interface Written {
  readonly number: number
  /** The fencing token, and the id of the instance. */
  readonly value: string
  readonly revision: number
}

interface Events {
  ready: { port: number }
  wrote: Written
  failed: { code: string }
  blocked: object
  log: { level: string; msg: string; fields: object }
}

interface Results {
  status: { id: string; leader: string; raftTerm: number }
  members: { id: string; name: string; isLearner: boolean }[]
  leader: string | undefined
  candidates: string[]
  records: (Written & { version: number })[]
  put: number
  moveLeader: undefined
  block: undefined
  blockBeforeWrite: undefined
  hash: undefined
  stop: undefined
}

/** One run of the program. */
export class Instance {
  readonly id: string
  /** Runs with the same slot have the same address and directory. */
  readonly slot: number
  readonly child: Child
  readonly #platform: Platform
  readonly #output: () => string
  readonly #events: { event: string }[] = []
  #parsedLength = 0

  constructor(platform: Platform, id: string, slot: number, options: object) {
    this.id = id
    this.slot = slot
    this.#platform = platform
    const { child, output } = platform.start(['instance.mjs', JSON.stringify({ id, ...options })], {
      [MARK]: join(platform.cwd, id),
    })
    this.child = child
    this.#output = output
  }

  get log(): string {
    return `\n${this.id}: ${this.#output().slice(-3000)}${this.child.stderr}`
  }

  events<Name extends keyof Events>(name: Name): (Events[Name] & { atMs: number })[] {
    const lines = this.#output().slice(this.#parsedLength).split('\n').slice(0, -1)
    for (const line of lines) {
      this.#parsedLength += line.length + 1
      if (line.startsWith('{"event"')) this.#events.push(JSON.parse(line) as { event: string })
    }
    return this.#events.filter(({ event }) => event === name) as never
  }

  /** Resolves with the port for commands, once `startMember` has resolved. */
  ready(): Promise<number> {
    const port = (): number | undefined => {
      if (!this.child.running) throw new Error(`the program has exited${this.log}`)
      return this.events('ready')[0]?.port
    }
    return waitFor(`start of ${this.id}`, port, { detail: () => this.log })
  }

  async ask<Name extends keyof Results>(name: Name, argument?: unknown): Promise<Results[Name]> {
    const body = JSON.stringify({ name, argument })
    const response = await fetch(`http://127.0.0.1:${await this.ready()}`, { method: 'POST', body })
    const { result, error } = (await response.json()) as { result: Results[Name]; error?: string }
    if (error !== undefined) throw new Error(`${name}: ${error}${this.log}`)
    return result
  }

  /** Process ids of the members that this run has started, and that still run. */
  memberPids(): number[] {
    return markedPids(join(this.#platform.cwd, this.id), MEMBER_COMMAND)
  }

  signalMembers(signal: NodeJS.Signals, pids = this.memberPids()): void {
    for (const pid of pids) {
      try {
        process.kill(pid, signal)
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
  }

  /** Sends SIGTERM to the member and to the program, as systemd does. */
  async stop(): Promise<Exit> {
    if (this.#platform.hasSignals) {
      this.signalMembers('SIGTERM')
      this.child.signal('SIGTERM')
    } else await this.ask('stop')
    return within(`exit of ${this.id}`, HANG_MS, this.child.exited)
  }

  /** Kills the program and its member, as the loss of their machine would. */
  async crash(): Promise<void> {
    const pids = this.memberPids()
    // A member that outlived its program for a moment would hand over the leadership of Raft.
    this.signalMembers('SIGSTOP', pids)
    this.child.signal('SIGKILL')
    this.signalMembers('SIGKILL', pids)
    await this.child.exited
    await this.membersGone()
  }

  async membersGone(): Promise<void> {
    await waitFor(`end of the member of ${this.id}`, () => this.memberPids().length === 0, { intervalMs: 100 })
  }
}

/** Slot of the instance that runs no member. */
export const NO_MEMBER = -1

export class Fleet {
  /** Every run so far, oldest first. */
  readonly runs: Instance[] = []
  /** Options of the next starts. */
  options: object
  readonly peers: string[] = []
  readonly #platform: Platform

  constructor(workbench: Workbench, platform: Platform, options: object) {
    this.#platform = platform
    this.options = { secret: 'the first secret of this service', ...options }
    cpSync(join(repositoryRoot, 'test/integration/service/instance.mjs'), join(platform.cwd, 'instance.mjs'))
    workbench.own(this)
  }

  get running(): Instance[] {
    return this.runs.filter(({ child }) => child.running)
  }

  get withMembers(): Instance[] {
    return this.running.filter(({ slot }) => slot !== NO_MEMBER)
  }

  /** Adds addresses to `peers`, and returns their slots. */
  async addPeers(count: number): Promise<number[]> {
    const slots: number[] = []
    while (slots.length < count) slots.push(this.peers.push(`127.0.0.1:${await freePortPair()}`) - 1)
    return slots
  }

  /** Relative to the project. */
  dataDirOf(slot: number): string {
    return `data ${this.peers[slot]!.split(':')[1]}`
  }

  /** Starts the slots together, and waits for all. */
  async start(...slots: number[]): Promise<void> {
    const started = slots.map((slot) => {
      const own = slot === NO_MEMBER ? {} : { address: this.peers[slot], dataDir: this.dataDirOf(slot) }
      const id = `run ${this.runs.length} of slot ${slot}`
      const instance = new Instance(this.#platform, id, slot, { ...this.options, peers: this.peers, ...own })
      this.runs.push(instance)
      return instance
    })
    await Promise.all(started.map((instance) => instance.ready()))
  }

  /** Waits until all instances campaign and one writes a further record, and returns that one. */
  async writer(): Promise<Instance> {
    const { running } = this
    const detail = (): string => running.map(({ log }) => log).join('')
    const campaign = async (): Promise<boolean> => {
      const ids = await running.at(-1)!.ask('candidates')
      return running.every(({ id }) => ids.includes(id))
    }
    await waitFor('campaign of all instances', campaign, { detail, intervalMs: 500 })
    const counts = running.map((instance) => instance.events('wrote').length)
    const next = () => running.find((instance, i) => instance.events('wrote').length > counts[i]!)
    return waitFor('further record', next, { detail, intervalMs: 50 })
  }

  /** Waits until each instance uses its own member again, and returns the one whose member leads in Raft. */
  raftLeader(): Promise<Instance> {
    const { withMembers } = this
    return waitFor(
      'return of each client to its own member',
      async () => {
        const members = await withMembers[0]!.ask('members')
        const statuses = await Promise.all(withMembers.map((instance) => instance.ask('status')))
        const names = statuses.map(({ id }) => members.find((member) => member.id === id)?.name)
        if (withMembers.some(({ slot }, i) => names[i] !== this.peers[slot])) return undefined
        return withMembers[statuses.findIndex(({ id }) => statuses.every(({ leader }) => leader === id))]
      },
      { intervalMs: 500 },
    )
  }

  async close(): Promise<void> {
    await Promise.all(this.runs.map((instance) => instance.crash()))
  }
}
