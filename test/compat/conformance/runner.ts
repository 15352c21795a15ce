// Runs the steps of a topic on two servers side by side and returns both results of each step.
import { join } from 'node:path'
import { Child } from '../../support/child.ts'
import { etcdctl, EtcdctlSession, type CommandResult, type EtcdctlVersion } from '../../support/etcdctl.ts'
import { mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { deliberateDifferences, translate, type AllowedDifference } from './allowed-differences.ts'
import { inOrder, normalise } from './normalise.ts'
import type { Observation } from './observation.ts'
import {
  commandOf,
  isRepetition,
  isSession,
  splitWords,
  type Command,
  type Repetition,
  type Session,
  type Step,
} from './step.ts'

export interface Comparison {
  readonly title: string
  readonly expected: Observation
  readonly found: Observation
  readonly used: readonly AllowedDifference[]
}

/** Time limit for the end of a session's output. */
const SESSION_TIMEOUT_MS = 30_000
/** A busy machine can exceed etcdctl's own limits of 2 s and 5 s. */
const PATIENT = ['--dial-timeout=25s', '--command-timeout=25s']
/** Maximum number of characters of a step's input in its title. */
const STDIN_SHOWN_MAX = 80

/** The server that etcdctl talks to. */
export interface Target {
  readonly endpoint: string
  /** Flags of etcdctl for the connection. */
  readonly flags?: readonly string[]
  /** Texts of the steps, and what stands for them here. */
  readonly inputs?: ReadonlyMap<string, string>
  /** Texts of the output that differ between the parties, and their common replacements. */
  readonly places?: ReadonlyMap<string, string>
}

/** etcd serves before it has stored this version, which its status and its snapshots show. */
export const storageVersionSet = (status: () => Promise<object>): Promise<unknown> =>
  waitFor('storage version', async () => Reflect.get(await status(), 'storageVersion') === '3.7.0')

/** One server with the values saved by its steps. */
export class Party {
  readonly #server: Target
  readonly #version: EtcdctlVersion
  readonly #directory: string
  readonly #saved = new Map<string, string>()
  #firstGrantMs: number | undefined

  /** `directory` is for files that steps write as $DIRECTORY/name. */
  constructor(server: Target, version: EtcdctlVersion, directory: string) {
    this.#server = server
    this.#version = version
    this.#directory = directory
  }

  async command({ run, stdin, save, tool, anyOrder = false }: Command): Promise<Observation> {
    const words = this.#words(run)
    if (run.includes('lease grant')) this.#firstGrantMs ??= performance.now()
    const result =
      tool === undefined
        ? await etcdctl(this.#server.endpoint, [...this.#flags(), ...words], {
            version: this.#version,
            ...(stdin === undefined ? {} : { stdin }),
          })
        : await runTool(tool, words)
    const observed = this.#observe(result, save)
    return anyOrder ? { ...observed, stdout: inOrder(observed.stdout) } : observed
  }

  async repeat({ repeat, until, timesMax }: Repetition): Promise<Observation> {
    for (let times = 1; ; times++) {
      const shown = await this.command(repeat)
      if (times === timesMax || until.test(shown.stdout + shown.stderr)) return shown
    }
  }

  async startSession({ session, say = [] }: Session): Promise<EtcdctlSession> {
    const running = new EtcdctlSession(
      this.#server.endpoint,
      [...this.#flags(), ...this.#words(session)],
      this.#version,
    )
    for (const [line, until] of say) {
      running.say(line)
      await running.expect(until, SESSION_TIMEOUT_MS)
    }
    return running
  }

  async endSession(running: EtcdctlSession, { until, save }: Session): Promise<Observation> {
    try {
      if (until === undefined) return this.#observe(await running.finish(), save)
      await running.expect(until, SESSION_TIMEOUT_MS)
      return this.#observe(await running.interrupt(), save)
    } finally {
      await running.close()
    }
  }

  #flags(): string[] {
    return [...PATIENT, ...(this.#server.flags ?? [])]
  }

  #words(text: string): string[] {
    const own = [...(this.#server.inputs ?? [])].reduce((all, [from, to]) => all.replaceAll(from, to), text)
    const replaced = own.replace(/\$([A-Z]+)\b/g, (_, name: string) => {
      if (name === 'DIRECTORY') return this.#directory
      if (name === 'ENDPOINT') return this.#server.endpoint
      const value = this.#saved.get(name)
      if (value === undefined) throw new Error(`nothing was saved as ${name}: ${text}`)
      return value
    })
    return splitWords(replaced)
  }

  #observe(result: CommandResult, save: Command['save'] = {}): Observation {
    for (const [name, pattern] of Object.entries(save)) {
      const value = pattern.exec(result.stdout)?.[1]
      if (value === undefined) throw new Error(`no ${name} in: ${result.stdout}${result.stderr}`)
      this.#saved.set(name, value)
    }
    const places = new Map([
      [this.#server.endpoint, '<endpoint>'],
      [this.#directory, '<directory>'],
      ...(this.#server.places ?? []),
    ])
    const names = { places, saved: this.#saved, firstGrantMs: this.#firstGrantMs }
    return {
      stdout: normalise(result.stdout, names),
      stderr: normalise(result.stderr, names),
      code: result.code,
    }
  }
}

/** Runs the steps in order. A generator, so that an error keeps the comparisons of earlier steps. */
export async function* compareSteps(
  steps: readonly Step[],
  reference: Party,
  subject: Party,
  allowDifferences: boolean,
): AsyncGenerator<Comparison> {
  const compare = (title: string, [expected, found]: readonly [Observation, Observation]): Comparison => ({
    title,
    found,
    ...(allowDifferences ? translate(title, expected, deliberateDifferences) : { expected, used: [] }),
  })
  const both = async (step: string | Command): Promise<Comparison> => {
    const command = commandOf(step)
    return compare(titleOf(command), await Promise.all([reference.command(command), subject.command(command)]))
  }
  for (const step of steps) {
    if (isRepetition(step)) {
      yield compare(titleOf(step.repeat), await Promise.all([reference.repeat(step), subject.repeat(step)]))
      continue
    }
    if (!isSession(step)) {
      yield await both(step)
      continue
    }
    const [first, second] = await Promise.all([reference.startSession(step), subject.startSession(step)])
    try {
      for (const command of step.meanwhile ?? []) yield await both(command)
      yield compare(
        step.session,
        await Promise.all([reference.endSession(first, step), subject.endSession(second, step)]),
      )
    } finally {
      await Promise.all([first.close(), second.close()])
    }
  }
}

const titleOf = ({ run, stdin }: Command): string =>
  stdin === undefined ? run : `${run} <<< ${JSON.stringify(stdin).slice(0, STDIN_SHOWN_MAX)}`

const runTool = async (tool: string, words: readonly string[]): Promise<CommandResult> => {
  const child = new Child(mustFindTool(tool, '3.7'), words)
  child.endInput()
  const { code } = await child.exited
  return { stdout: child.stdout, stderr: child.stderr, code }
}

/** Directory for each party's files, so that their paths are normalised alike. */
export const partyDirectory = (directory: string, name: string): string => join(directory, name)
