// A simulated operator: runs etcdctl commands and raw calls on chosen members and records the results.
import { status } from '@grpc/grpc-js'
import { inOrder, normalise } from '../../compat/conformance/normalise.ts'
import type { Observation } from '../../compat/conformance/observation.ts'
import { splitWords } from '../../compat/conformance/step.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import type { Exit } from '../../support/child.ts'
import { etcdctl, EtcdctlSession, type CommandResult, type EtcdctlVersion } from '../../support/etcdctl.ts'
import { CallFailure, type CallOptions, type Outcome } from '../../support/grpc-client.ts'
import { HANG_MS, delay } from '../../support/wait.ts'

export interface Recorded {
  readonly title: string
  readonly observation: Observation
}

export interface ControlOptions {
  /** Members whose endpoints etcdctl gets, separated by commas; default: the first one. */
  readonly at?: string
  /** Name -> pattern whose first group is saved for later commands as $NAME. */
  readonly save?: Readonly<Record<string, RegExp>>
  /** Ignores the order of lines: for responses in order of arrival, or lists sorted by ids that depend on the time. */
  readonly anyOrder?: boolean
  /** The command is repeated while its output matches this: for states that pass and are not the point. */
  readonly whileShown?: RegExp
}

export interface RawCallOptions extends CallOptions {
  /** Member that gets the call; default: the first one. */
  readonly at?: string
  /** Like `whileShown` for commands. */
  readonly whileShown?: RegExp
}

/** etcdctl's own are 2 s and 5 s. A command that must time out names a shorter one, which wins. */
const TIMEOUTS = ['--dial-timeout=25s', '--command-timeout=25s']
/** Maximum time by which the server may end a call before the client's deadline. */
const DEADLINE_SLACK_MS = 100
const RETRY_PAUSE_MS = 200
const MEMBER_CHANGE = /^(Cluster\/Member|member )(add|remove|update|promote)/i

export class Operator {
  readonly cluster: Cluster
  readonly recorded: Recorded[] = []
  readonly #version: EtcdctlVersion
  readonly #saved: Map<string, string>
  #firstGrantMs: number | undefined
  #hasRepeated = false

  constructor(cluster: Cluster, version: EtcdctlVersion = '3.5', saved = new Map<string, string>()) {
    this.cluster = cluster
    this.#version = version
    this.#saved = saved
  }

  member(name: string): ClusterMember {
    return this.cluster.member(name)
  }

  /** Saves the ids of all running members as $M1, $M2 ...: equal on both sides, since the peer URLs are. */
  async learnIds(): Promise<void> {
    for (const member of this.cluster.running) this.#saved.set(member.name.toUpperCase(), hexId(await member.id()))
  }

  /** Runs one etcdctl command. `$NAME` stands for a saved value, `$NAME-PEER` for the peer URL of a member. */
  async ctl(line: string, options: ControlOptions = {}): Promise<Observation> {
    const { at = 'm1', save = {}, anyOrder = false, whileShown } = options
    const words = this.#words(line)
    if (line.includes('lease grant')) this.#firstGrantMs ??= performance.now()
    const deadline = performance.now() + HANG_MS
    let result: CommandResult
    for (;;) {
      result = await etcdctl(this.#endpoints(at), words, { version: this.#version })
      const isUnanswered = !line.includes('--command-timeout') && /^Error: .*deadline exceeded/m.test(result.stderr)
      if (isUnanswered && this.#repeatsLost(line)) continue
      if (whileShown?.test(result.stdout + result.stderr) !== true || performance.now() > deadline) break
      await delay(RETRY_PAUSE_MS)
    }
    for (const [name, pattern] of Object.entries(save)) {
      const value = pattern.exec(result.stdout)?.[1]
      if (value === undefined) throw new Error(`no ${name} from ${line}: ${result.stdout}${result.stderr}`)
      this.#saved.set(name, value)
    }
    const ordered = anyOrder ? inOrder : (text: string): string => text
    return this.#record(`${line} (at ${at})`, {
      stdout: ordered(this.#normalise(result.stdout)),
      stderr: ordered(this.#normalise(result.stderr)),
      code: result.code,
    })
  }

  /** Makes one call without etcdctl, and records its gRPC code and text. */
  async call(method: string, request: object, options: RawCallOptions = {}): Promise<Observation> {
    const { at = 'm1', whileShown, ...callOptions } = options
    const deadline = performance.now() + HANG_MS
    for (;;) {
      const { timeoutMs = HANG_MS } = callOptions
      const startedMs = performance.now()
      const found = await this.member(at).client.attempt(method, request, { ...callOptions, timeoutMs })
      const isLate = performance.now() - startedMs >= timeoutMs - DEADLINE_SLACK_MS
      if (isLate && callOptions.timeoutMs === undefined && this.#repeatsLost(method)) continue
      const outcome = isLate ? endedByDeadline(found) : found
      const shown = outcome.ok ? 'answered' : `${status[outcome.failure.code]}: ${outcome.failure.details}`
      if (whileShown?.test(shown) === true && performance.now() < deadline) {
        await delay(RETRY_PAUSE_MS)
        continue
      }
      const requirement = callOptions.metadata?.hasleader === undefined ? '' : ' requiring a leader'
      return this.#record(`${method} ${this.#shownRequest(request)}${requirement} (at ${at})`, {
        stdout: this.#normalise(shown),
        stderr: '',
        code: outcome.ok ? 0 : outcome.failure.code,
      })
    }
  }

  /** Runs steps concurrently, and records them in the given order: for those that take long to fail. */
  async together(...steps: ((operator: Operator) => Promise<unknown>)[]): Promise<void> {
    const performed = steps.map(async (step) => {
      const alone = new Operator(this.cluster, this.#version, this.#saved)
      await step(alone)
      return alone.recorded
    })
    for (const recorded of await Promise.all(performed)) this.recorded.push(...recorded)
  }

  /** Starts a long-running etcdctl; pass it to `endSession`. */
  session(line: string, at: string): EtcdctlSession {
    return new EtcdctlSession(this.#endpoints(at), this.#words(line), this.#version)
  }

  async endSession(title: string, session: EtcdctlSession): Promise<Observation> {
    const { stdout, stderr, code } = await session.interrupt()
    return this.#record(title, { stdout: this.#normalise(stdout), stderr: this.#normalise(stderr), code })
  }

  note(title: string, value: string | boolean): void {
    this.#record(title, { stdout: this.#normalise(String(value)), stderr: '', code: 0 })
  }

  /** Records how a member's process exits by itself; if it does not, kills it and records that. */
  async noteExit(member: ClusterMember): Promise<Exit> {
    const timer = setTimeout(() => void member.kill(), HANG_MS)
    const exit = await member.exited
    clearTimeout(timer)
    this.note(`end of ${member.name}`, `code ${exit.code}, signal ${exit.signal}`)
    return exit
  }

  /** Saves a value as $NAME for commands. */
  save(name: string, value: string): void {
    this.#saved.set(name, value)
  }

  saved(name: string): string {
    const value = this.#saved.get(name)
    if (value === undefined) throw new Error(`nothing was saved as ${name}`)
    return value
  }

  /**
   * Raft may drop a proposal, and etcd then never answers a change of members. That silence is no result to compare
   * with, so etcd gets one such request again. quorate must answer the first time.
   */
  #repeatsLost(request: string): boolean {
    if (this.cluster.options.kind !== 'reference' || this.#hasRepeated || !MEMBER_CHANGE.test(request)) return false
    console.log(`# note: etcd did not answer ${request}, and was asked again`)
    this.#hasRepeated = true
    return true
  }

  #record(title: string, observation: Observation): Observation {
    this.recorded.push({ title, observation })
    return observation
  }

  #shownRequest(request: object): string {
    const text = JSON.stringify(request, (_, value: unknown) =>
      isBuffer(value) ? Buffer.from(value.data).toString() : value,
    )
    return this.#normalise(text)
  }

  #endpoints(at: string): string {
    return at
      .split(',')
      .map((name) => this.member(name).endpoint)
      .join(',')
  }

  #words(line: string): string[] {
    const replaced = line.replace(/\$(\w+)(-PEER)?/g, (_, name: string, peer?: string) =>
      peer === undefined ? this.saved(name) : this.member(name.toLowerCase()).peerUrl,
    )
    return [...TIMEOUTS, ...splitWords(replaced)]
  }

  #normalise(text: string): string {
    const places = new Map<string, string>([[this.cluster.options.directory, '<directory>']])
    for (const { name, endpoint, address } of this.cluster.members) {
      places.set(endpoint, `<${name}>`)
      places.set(`127.0.0.1:${address.peer}`, `<peer ${name}>`)
      places.set(`localhost:${address.peer}`, `<localhost peer ${name}>`)
    }
    const result = normalise(withoutRetries(text), { places, saved: this.#saved, firstGrantMs: this.#firstGrantMs })
    return RULES.reduce((changed, [pattern, replacement]) => changed.replace(pattern, replacement), result)
  }
}

/**
 * The server also enforces the deadline of a call, and may end it first: it resets the stream, which grpc-js reports as
 * cancelled, or returns the timeout itself.
 */
const endedByDeadline = <T>(outcome: Outcome<T>): Outcome<T> =>
  !outcome.ok &&
  ([status.CANCELLED, status.DEADLINE_EXCEEDED].includes(outcome.failure.code) ||
    outcome.failure.details.includes('request timed out'))
    ? { ok: false, failure: new CallFailure(status.DEADLINE_EXCEEDED, 'no answer in time') }
    : outcome

/** A Buffer in the form of JSON. */
const isBuffer = (value: unknown): value is { data: number[] } =>
  typeof value === 'object' && value !== null && 'type' in value && value.type === 'Buffer' && 'data' in value

/** Includes terms: they count elections, whose number may differ between runs. */
const RULES: readonly (readonly [RegExp, string])[] = [
  // Ids are padded to sixteen digits.
  [/Member +</g, 'Member <'],
  // The client's own message at its deadline.
  [/Deadline exceeded after .*/g, 'no answer in time'],
  [/("raft_?term":)\d+/gi, '$1<term>'],
  [/("RaftTerm" : )\d+/g, '$1<term>'],
  [/(true|false), \d+, <index>/g, '$1, <term>, <index>'],
  [/(true|false) ([|│]) \d+ [|│] <index>/g, '$1 $2 <term> $2 <index>'],
]

/** Removes etcdctl's warnings about retries, whose number is random. */
const withoutRetries = (text: string): string =>
  text
    .split('\n')
    .filter((line) => !line.startsWith('{"level":"warn"'))
    .join('\n')

const hexId = (decimal: string): string => BigInt(decimal).toString(16)
