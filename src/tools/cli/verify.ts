// `quorate verify`: reads whole data directories, ours or etcd's, while no server runs there, and tells whose log reaches furthest.

import { giveToOwner, nodeFileSystem, systemClock } from '../../host/index.js'
import { type Finding, type VerifiedDir, furthestLogs, verifyDataDir } from '../../backup/snapshot/index.js'
import { STORE_DIRECTORIES, silentLogger } from '../../env/index.js'
import type { Command } from './command.js'
import { KEYS_FLAG, keysOf } from './common/encryption-keys.js'
import { CommandFailed, Exit, type Subcommand, runSubcommand } from './common/run.js'

const command: Subcommand = {
  usage: '--data-dir {dir} [--data-dir {dir} ...] [flags]',
  summary:
    'Checks the log, the store and the snapshot files of a data directory that no server uses.\n' +
    'Of several directories it names the one to keep when a majority of the members is lost.\n' +
    "With --plan and a member's flags, it prints the steps of that member's next start instead",
  flags: [
    { name: 'data-dir', kind: 'string', value: 'default.etcd', help: 'Path to the data directory; may be repeated' },
    {
      name: 'wal-dir',
      kind: 'string',
      value: '',
      help: 'Path to the WAL directory (use --data-dir if none given); one for each --data-dir, in the same order',
    },
    { name: 'plan', kind: 'bool', value: 'false', help: "Print the next start's steps; takes all flags of the server" },
    KEYS_FLAG,
    { name: 'write-out', short: 'w', kind: 'string', value: 'simple', help: 'set the output format (json, simple)' },
  ],
  run: async (flags, args) => {
    if (args.length > 0) throw new CommandFailed('verify takes no arguments', Exit.badArguments)
    const format = flags.text('write-out')
    if (format !== 'simple' && format !== 'json') throw new CommandFailed('unsupported output format', Exit.badFormat)
    const dataDirs = flags.texts('data-dir')
    const walDirs = flags.isGiven('wal-dir') ? flags.texts('wal-dir') : []
    if (walDirs.length > 0 && walDirs.length !== dataDirs.length) {
      throw new CommandFailed('give one --wal-dir for each --data-dir', Exit.badArguments)
    }
    const fs = nodeFileSystem()
    for (const dataDir of dataDirs) {
      if (!(await fs.exists(`${dataDir}/member`))) throw new CommandFailed(`${dataDir}: no data directory of a member`)
    }
    const keys = await keysOf(flags)
    const dirs: VerifiedDir[] = []
    for (const [i, dataDir] of dataDirs.entries()) {
      const options = { fs, clock: systemClock, logger: silentLogger, dataDir, walDir: walDirs[i] || undefined, keys }
      dirs.push({ dataDir, findings: await verifyDataDir(options) })
      // LevelDB writes some of its files anew when it opens a store.
      for (const directory of STORE_DIRECTORIES) {
        const path = `${dataDir}/member/${directory}`
        if (await fs.exists(path)) await giveToOwner(path)
      }
    }
    const findings = dirs.flatMap((dir) => dir.findings)
    if (dirs.length === 1) {
      process.stdout.write(
        format === 'json' ? `${JSON.stringify(findings.map(jsonOf))}\n` : findings.map(lineOf).join(''),
      )
    } else writeSeveral(dirs, format)
    const wrong = findings.filter(({ problem }) => problem !== undefined)
    if (wrong.length > 0) throw new CommandFailed(`${wrong.length} of ${findings.length} parts could not be verified`)
  },
}

const writeSeveral = (dirs: readonly VerifiedDir[], format: 'json' | 'simple'): void => {
  const text = ({ dataDir, findings }: VerifiedDir): string =>
    findings.map((finding) => `${dataDir}: ${lineOf(finding)}`).join('')
  // Before the comparison: it may fail.
  if (format === 'simple') process.stdout.write(dirs.map(text).join(''))
  const keep = furthestLogs(dirs)
  if (format === 'json') {
    const parts = dirs.map(({ dataDir, findings }) => ({ dataDir, parts: findings.map(jsonOf) }))
    process.stdout.write(`${JSON.stringify({ dataDirs: parts, keep })}\n`)
  } else if (keep.length > 0) {
    process.stdout.write(
      `keep ${keep.join(' or ')}: ${keep.length > 1 ? 'their logs reach' : 'its log reaches'} furthest\n`,
    )
  }
}

const jsonOf = ({ part, facts, problem }: Finding): object => ({
  part,
  ok: problem === undefined,
  ...(problem === undefined ? facts : { problem }),
})

const lineOf = ({ part, facts, problem }: Finding): string => {
  if (problem !== undefined) return `${part}: ${problem}\n`
  return `${part}: ok (${Object.entries(facts)
    .map(([name, value]) => `${name} ${value}`)
    .join(', ')})\n`
}

export const verify: Command = async (words) => {
  const asksForHelp = words.some((word) => word === '--help' || word === '-h')
  if (asksForHelp || !words.some(isPlanFlag)) return runSubcommand('quorate verify', command, words)
  return (await import('./verify-plan.js')).verifyPlan(words.filter((word) => !isPlanFlag(word)))
}

const isPlanFlag = (word: string): boolean => word === '--plan' || word === '--plan=true'
