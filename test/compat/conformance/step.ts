// Types of the conformance tables: topics with etcdctl steps.
import type { EtcdctlVersion } from '../../support/etcdctl.ts'

/**
 * One etcdctl command: its words as a shell splits them ('..' quotes, \xNN escapes, $NAME saved by an earlier step).
 */
export interface Command {
  readonly run: string
  /** Standard input. */
  readonly stdin?: string
  /** Name -> pattern whose first group is saved for later steps; each side has its own value (generated ids). */
  readonly save?: Readonly<Record<string, RegExp>>
  /** Runs another tool instead of etcdctl, without an endpoint. */
  readonly tool?: 'etcdutl'
  /** Ignores the order of lines, for lists in random order. */
  readonly anyOrder?: boolean
}

/** An etcdctl that runs until it is stopped: watch, lock, elect, keep-alive. */
export interface Session {
  readonly session: string
  readonly save?: Readonly<Record<string, RegExp>>
  /** Input lines, each sent once the output matches the pattern before it. */
  readonly say?: readonly (readonly [line: string, until: RegExp])[]
  /**
   * Commands run at the same time, each compared as a separate step. Start the session at a revision, or wait for its
   * response, first.
   */
  readonly meanwhile?: readonly (string | Command)[]
  /** The session is interrupted once this matches the end of its output; without it, it must end by itself. */
  readonly until?: RegExp
}

/** A repeated command; only its last result is compared. */
export interface Repetition {
  readonly repeat: Command
  /** Ends the repetition when either output matches; at the latest it ends after `timesMax`. */
  readonly until: RegExp
  readonly timesMax: number
}

export type Step = string | Command | Session | Repetition

export interface Topic {
  readonly name: string
  readonly steps: readonly Step[]
  /** Clients that run the topic, each on a store without keys; default: only 3.7. */
  readonly clients?: readonly EtcdctlVersion[]
  readonly flags?: readonly string[]
  /**
   * Lets the topic run on servers that other such topics have used, which saves two starts. It must have no `flags`,
   * name no revision, list no leases or roles, compare no hash, and leave members, alarms and authentication unchanged.
   */
  readonly sharesServers?: boolean
  /** Set if etcd's own output in a cluster differs from run to run. */
  readonly isForOneMember?: boolean
}

export const isSession = (step: Step): step is Session => typeof step === 'object' && 'session' in step

export const isRepetition = (step: Step): step is Repetition => typeof step === 'object' && 'repeat' in step

export const commandOf = (step: string | Command): Command => (typeof step === 'string' ? { run: step } : step)

/** Input of `etcdctl txn`: compares, then the operations of both branches. */
export const txn = (options: string, compares: string[], success: string[], failure: string[]): Command => ({
  run: `txn ${options}`.trim(),
  stdin: [...compares, '', ...success, '', ...failure, '', ''].join('\n'),
})

/**
 * Splits like a shell: blanks separate, '..' and ".." keep them, \xNN is a byte, adjacent parts join.
 * @throws on an open quote: an error in a table.
 */
export const splitWords = (text: string): string[] => {
  const words: string[] = []
  const pattern = /\s*((?:'[^']*'|"[^"]*"|[^\s'"])+)/gy
  let end = 0
  for (const match of text.matchAll(pattern)) {
    end = match.index + match[0].length
    words.push(
      (match[1] ?? '').replace(/'([^']*)'|"([^"]*)"/g, (_, single?: string, double?: string) => single ?? double ?? ''),
    )
  }
  if (text.slice(end).trim() !== '') throw new Error(`cannot split: ${text}`)
  return words.map((word) =>
    word.replace(/\\x([0-9a-f]{2})/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
  )
}
