// Selects and runs subcommands, and determines the exit code.

import { errorText } from '../../../base/index.js'
import { type Flag, type FlagValues, flagHelp, parseFlags } from './flags.js'
import { splitCommand } from './split-command.js'
import { unknownCommand } from './unknown-command.js'

/** Exit codes of etcd's tools. */
export const Exit = { ok: 0, failed: 1, badFormat: 4, interrupted: 5, badArguments: 128 } as const

/** Ends the command with one line on standard error; `exitCode` is that of the process. */
export class CommandFailed extends Error {
  override readonly name = 'CommandFailed'
  readonly exitCode: number

  constructor(message: string, exitCode: number = Exit.failed) {
    super(message)
    this.exitCode = exitCode
  }
}

export interface Subcommand {
  /** Text after the command's name in its usage, for example `<filename> [flags]`. */
  readonly usage: string
  readonly summary: string
  readonly flags: readonly Flag[]
  /** Prefix of the variables that replace flags. */
  readonly environment?: string
  /** @throws CommandFailed, or any other error for exit code 1 */
  run(flags: FlagValues, args: readonly string[]): Promise<void>
}

export interface Output {
  out(text: string): void
  err(text: string): void
}

const standard: Output = {
  out: (text) => void process.stdout.write(text),
  err: (text) => void process.stderr.write(text),
}

/** Runs a subcommand and resolves with the exit code. `name` is the full command, for example `quorate verify`. */
export const runSubcommand = async (
  name: string,
  command: Subcommand,
  words: readonly string[],
  { out, err }: Output = standard,
): Promise<number> => {
  const usage = `Usage:\n  ${name} ${command.usage}\n\nFlags:\n${flagHelp(command.flags)}`
  const { environment: prefix } = command
  const parsed = parseFlags(command.flags, words, prefix === undefined ? undefined : { prefix, variables: process.env })
  if (parsed.kind === 'help') {
    out(`${command.summary}\n\n${usage}`)
    return Exit.ok
  }
  if (parsed.kind === 'wrong') {
    err(`Error: ${parsed.message}\n${usage}`)
    return Exit.failed
  }
  try {
    await command.run(parsed.flags, parsed.args)
    return Exit.ok
  } catch (error) {
    err(`Error: ${errorText(error)}\n`)
    return error instanceof CommandFailed ? error.exitCode : Exit.failed
  }
}

/**
 * Ends the process with `code` once its output is written. `@grpc/grpc-js` leaves the socket of an unfinished connection open
 * when its channel closes, so an unreachable member would keep a finished command alive for minutes.
 */
export const exitWith = async (code: number): Promise<never> => {
  for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write('', resolve))
  process.exit(code)
}

/** Chooses among several; without a name, tells which there are. */
export const runGroup = async (
  name: string,
  commands: Readonly<Record<string, Subcommand>>,
  words: readonly string[],
  output: Output = standard,
): Promise<number> => {
  const { name: first = '', rest } = splitCommand(words)
  const command = Object.hasOwn(commands, first) ? commands[first] : undefined
  if (command !== undefined) return runSubcommand(`${name} ${first}`, command, rest, output)
  if (first !== '' && first !== 'help') {
    output.err(unknownCommand(name, first, Object.keys(commands)))
    return Exit.failed
  }
  const width = Math.max(...Object.keys(commands).map(({ length }) => length))
  const lines = Object.entries(commands).map(([word, { summary }]) => `  ${word.padEnd(width)}   ${summary}\n`)
  output.out(`Usage:\n  ${name} [command]\n\nAvailable Commands:\n${lines.join('')}`)
  output.out(`\nUse "${name} [command] --help" for more information about a command.\n`)
  return Exit.ok
}
