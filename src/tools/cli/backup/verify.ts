import { Archive, type ArchiveFinding, type SealedStore, verifyArchive } from '../../../backup/archive/index.js'
import { KEYS_FLAG } from '../common/encryption-keys.js'
import { CommandFailed, Exit, type Subcommand } from '../common/run.js'
import { FROM_FLAG, openSource } from './place.js'

export const verify: Subcommand = {
  usage: '--from {archive} [flags]',
  summary: 'Reads every byte of an archive and tells what is damaged or missing',
  flags: [
    FROM_FLAG,
    KEYS_FLAG,
    { name: 'write-out', short: 'w', kind: 'string', value: 'simple', help: 'set the output format (json, simple)' },
  ],
  run: async (flags, args) => {
    if (args.length > 0) throw new CommandFailed('backup verify takes no arguments', Exit.badArguments)
    const format = flags.text('write-out')
    if (format !== 'simple' && format !== 'json') throw new CommandFailed('unsupported output format', Exit.badFormat)
    const findings: ArchiveFinding[] = []
    for await (const finding of findingsOf(await openSource(flags))) {
      findings.push(finding)
      if (format === 'simple') process.stdout.write(lineOf(finding))
    }
    if (format === 'json') process.stdout.write(`${JSON.stringify(findings.map(jsonOf))}\n`)
    const wrong = findings.filter(({ problem }) => problem !== undefined)
    if (wrong.length > 0) throw new CommandFailed(`${wrong.length} of ${findings.length} parts are not sound`)
    if (findings.length === 0) throw new CommandFailed('the archive is empty')
  },
}

/** A sound encrypted archive ends with the keys that it needs. */
async function* findingsOf(store: SealedStore): AsyncGenerator<ArchiveFinding> {
  let isSound = true
  for await (const finding of verifyArchive(await Archive.open(store))) {
    isSound &&= finding.problem === undefined
    yield finding
  }
  const ids = [...store.keysMet].filter((id) => id !== undefined)
  if (!isSound || ids.length === 0) return
  const facts = { keys: ids.sort().join(' '), plain: store.keysMet.has(undefined) ? 'some' : 'none' }
  yield { part: 'encryption', facts, problem: undefined }
}

const jsonOf = ({ part, facts, problem }: ArchiveFinding): object => ({
  part,
  ok: problem === undefined,
  ...(problem === undefined ? facts : { problem }),
})

const lineOf = ({ part, facts, problem }: ArchiveFinding): string => {
  if (problem !== undefined) return `${part}: ${problem}\n`
  return `${part}: ok (${Object.entries(facts)
    .map(([name, value]) => `${name} ${value}`)
    .join(', ')})\n`
}
