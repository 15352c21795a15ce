// Real etcdctl: runs one command, or a session that is controlled line by line.
import { Child, cleanEnvironment } from './child.ts'
import { mustFindTool } from './repository.ts'
import { HANG_MS, waitFor, delay } from './wait.ts'

export type EtcdctlVersion = '3.4' | '3.5' | '3.7'

export interface CommandResult {
  readonly stdout: string
  readonly stderr: string
  /** null when it was killed after the time limit. */
  readonly code: number | null
}

export interface CommandOptions {
  readonly version?: EtcdctlVersion
  readonly stdin?: string
  readonly timeoutMs?: number
}

/** etcdctl's own are 2 s and 5 s. These end before the command is killed, so that it prints what it waited for. */
const TIMEOUTS = [`--dial-timeout=${HANG_MS / 2}ms`, `--command-timeout=${HANG_MS / 2}ms`]
/** Time without output after which a session is considered complete. */
const QUIET_MS = 50

/** A command that must time out names a timeout, and then gets none of `TIMEOUTS`. */
const launch = (endpoint: string, args: readonly string[], version: EtcdctlVersion): Child => {
  const timeouts = args.some((arg) => /^--(dial|command)-timeout/.test(arg)) ? [] : TIMEOUTS
  return new Child(mustFindTool('etcdctl', version), [`--endpoints=${endpoint}`, ...timeouts, ...args], {
    env: cleanEnvironment(),
  })
}

export const etcdctl = async (
  endpoint: string,
  args: readonly string[],
  { version = '3.7', stdin = '', timeoutMs = HANG_MS }: CommandOptions = {},
): Promise<CommandResult> => {
  const child = launch(endpoint, args, version)
  child.endInput(stdin)
  const timer = setTimeout(() => child.signal('SIGKILL'), timeoutMs)
  const { code } = await child.exited
  clearTimeout(timer)
  return { stdout: child.stdout, stderr: child.stderr, code }
}

/** A running etcdctl (watch, lock, elect, keep-alive ...) with its standard input open. */
export class EtcdctlSession {
  readonly #child: Child
  readonly #name: string

  constructor(endpoint: string, args: readonly string[], version: EtcdctlVersion = '3.7') {
    this.#child = launch(endpoint, args, version)
    this.#name = `etcdctl ${args.join(' ')}`
  }

  get stdout(): string {
    return this.#child.stdout
  }

  get stderr(): string {
    return this.#child.stderr
  }

  get running(): boolean {
    return this.#child.running
  }

  say(line: string): void {
    this.#child.write(`${line}\n`)
  }

  /** Waits until standard output matches `pattern`. */
  async expect(pattern: RegExp, timeoutMs = HANG_MS): Promise<RegExpExecArray> {
    return waitFor(`${pattern} from ${this.#name}`, () => pattern.exec(this.stdout) ?? undefined, {
      timeoutMs,
      detail: () => `\n${this.stdout}${this.stderr}`,
    })
  }

  /** Closes its input and waits for its end; `code` is null when that took too long. */
  async finish(): Promise<CommandResult> {
    this.#child.endInput()
    return this.#result()
  }

  /** Interrupts it like Ctrl-C once the output is complete: etcdctl writes one event in several pieces. */
  async interrupt(): Promise<CommandResult> {
    let printed = -1
    for (let length = this.#printed(); length !== printed; length = this.#printed()) {
      printed = length
      await delay(QUIET_MS)
    }
    this.#child.signal('SIGINT')
    return this.#result()
  }

  async close(): Promise<void> {
    await this.#child.kill()
  }

  #printed(): number {
    return this.stdout.length + this.stderr.length
  }

  async #result(): Promise<CommandResult> {
    const timer = setTimeout(() => this.#child.signal('SIGKILL'), HANG_MS)
    const { code } = await this.#child.exited
    clearTimeout(timer)
    return { stdout: this.stdout, stderr: this.stderr, code }
  }
}
