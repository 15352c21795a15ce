// The current build as a command: the executable that scripts/test.mjs names in TEST_EXECUTABLE, or the npm package.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from './repository.ts'

export type Command = readonly [string, ...string[]]

const executable = process.env['TEST_EXECUTABLE']

/** The package on this Node.js. Tests that preload code need it: the executable loads none. */
export const PACKAGE: Command = [process.execPath, join(repositoryRoot, 'bin/quorate.js')]

export const PROGRAM: Command = executable === undefined ? PACKAGE : [executable]

/** Returns the path and the arguments that run `PROGRAM` with `args`. */
export const programWith = (args: readonly string[]): [string, string[]] => [PROGRAM[0], [...PROGRAM.slice(1), ...args]]

/** Returns the `process.version` of `PROGRAM`. */
export function nodeVersionOfProgram(): string {
  if (executable === undefined) return process.version
  const pinned = readFileSync(join(repositoryRoot, 'scripts/executable/node.json'), 'utf8')
  return `v${(JSON.parse(pinned) as { version: string }).version}`
}
