// Helpers for the tests of du, top, history, undelete, limits and the key browser.
import { join } from 'node:path'
import { type ConnectOptions, type EtcdClient, connect } from '#src/connect.ts'
import { type Child, cleanEnvironment } from '../../support/child.ts'
import type { CommandResult } from '../../support/etcdctl.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { onTerminal } from '../../support/terminal.ts'
import type { Workbench } from '../../support/workbench.ts'

/** Keeps logins quick. */
export const AUTH_FLAGS = ['--bcrypt-cost=4']
const TXN_OPS = 128

/** Clients and commands of one user at one endpoint. Each user's password is their name. */
export class Operator {
  readonly #workbench: Workbench
  readonly #endpoint: string
  readonly #user: string | undefined

  constructor(workbench: Workbench, endpoint: string, user?: string) {
    this.#workbench = workbench
    this.#endpoint = endpoint
    this.#user = user
  }

  as(user: string, endpoint = this.#endpoint): Operator {
    return new Operator(this.#workbench, endpoint, user)
  }

  async connect(options: Partial<ConnectOptions> = {}): Promise<EtcdClient> {
    const user = this.#user === undefined ? undefined : { name: this.#user, password: this.#user }
    return this.#workbench.own(await connect({ endpoints: this.#endpoint, user, timeoutMs: 60_000, ...options }))
  }

  attempt(...args: readonly string[]): Promise<CommandResult> {
    // These two show the last seconds, and the start of the thread would delay them.
    const run = args[0] === 'top' || args[0] === 'status' ? quorateCommand : frequentCommand
    return run(this.#workbench, args, this.#env())
  }

  /** Returns the output of a command that must succeed. */
  async run(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(...args)
    if (code !== 0) throw new Error(`${args.join(' ')}: code ${code}: ${stderr}`)
    return stdout
  }

  async json<T>(...args: readonly string[]): Promise<T> {
    return JSON.parse(await this.run(...args, '-w', 'json')) as T
  }

  /** Starts a command. With `rows`, it takes its input and `output` for a terminal of that height. */
  spawn(args: readonly string[], rows?: number, output: 'stdout' | 'stderr' = 'stdout'): Child {
    const terminal =
      `${onTerminal(output, rows)};` +
      'Object.assign(process.stdin.pause(),{isTTY:true,setRawMode(on){process.stderr.write(`raw=${on};`)}})'
    const env = {
      ...cleanEnvironment(),
      ...this.#env(),
      TERM: 'xterm',
      ...(rows !== undefined && { NODE_OPTIONS: terminal }),
    }
    return this.#workbench.spawn(process.execPath, [join(repositoryRoot, 'bin/quorate.js'), ...args], { env })
  }

  #env(): Record<string, string> {
    return {
      ETCDCTL_ENDPOINTS: this.#endpoint,
      ETCDCTL_DIAL_TIMEOUT: '20s',
      ETCDCTL_COMMAND_TIMEOUT: '60s',
      ...(this.#user !== undefined && { ETCDCTL_USER: `${this.#user}:${this.#user}` }),
    }
  }
}

/** Enables authentication, with root and with users who may read and write their prefixes. */
export async function enableUsers(
  { auth }: EtcdClient,
  users: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  for (const [name, prefixes] of Object.entries({ root: [], ...users })) {
    await auth.addUser(name, name)
    await auth.addRole(name)
    await auth.grantRole(name, name)
    for (const prefix of prefixes) await auth.allowPrefix(name, 'readwrite', prefix)
  }
  await auth.enable()
}

export async function fill(
  client: EtcdClient,
  count: number,
  keyAt: (i: number) => string,
  value: string,
): Promise<void> {
  let next = 0
  const write = async (): Promise<void> => {
    for (let from = next; from < count; from = next) {
      next += TXN_OPS
      const length = Math.min(TXN_OPS, count - from)
      await client.txn({ then: Array.from({ length }, (_, i) => ({ put: keyAt(from + i), value })) })
    }
  }
  await Promise.all(Array.from({ length: 8 }, write))
}

export interface UsageRow {
  readonly name: string
  readonly keys: number
  readonly liveBytes: number
  readonly leasedKeys: number
  readonly historyBytes?: number
  readonly revisions?: number
}

/** Output of `quorate du -w json`. */
export interface Du {
  readonly source: string
  readonly partial: boolean
  readonly reclaimableBytes?: number
  readonly total: UsageRow
  readonly prefixes: readonly UsageRow[]
  readonly otherKeys: readonly UsageRow[]
  readonly largestKeys: readonly UsageRow[]
  readonly mostRevisedKeys?: readonly UsageRow[]
}
