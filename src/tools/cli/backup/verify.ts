import { Archive, type ArchiveFinding, type SealedStore, verifyArchive } from '../../../backup/archive/index.js'
import { KEYS_FLAG } from '../common/encryption-keys.js'
import { findingJson, findingLine } from '../common/findings.js'
import { JSON_FLAG, wantsJson } from '../common/format.js'
import { ProgressLine } from '../common/progress.js'
import { ReadProgress } from '../common/read-progress.js'
import { CommandFailed, type Subcommand, refuseArguments } from '../common/run.js'
import { FROM_FLAG, openSource } from './place.js'

export const verify: Subcommand = {
  usage: '--from {archive} [flags]',
  summary: 'Reads every byte of an archive and reports corrupt or missing parts',
  flags: [FROM_FLAG, KEYS_FLAG, JSON_FLAG],
  run: async (flags, args) => {
    refuseArguments('backup verify', args)
    const isJson = wantsJson(flags)
    const findings: ArchiveFinding[] = []
    const progress = new ProgressLine()
    try {
      for await (const finding of findingsOf(await openSource(flags), progress)) {
        findings.push(finding)
        if (isJson) continue
        progress.end()
        process.stdout.write(findingLine(finding))
      }
    } finally {
      progress.end()
    }
    if (isJson) process.stdout.write(`${JSON.stringify(findings.map(findingJson))}\n`)
    const wrong = findings.filter(({ problem }) => problem !== undefined)
    if (wrong.length > 0) throw new CommandFailed(`${wrong.length} of ${findings.length} parts are not sound`)
    if (findings.length === 0) throw new CommandFailed('the archive is empty')
  },
}

/** For an intact encrypted archive, the last finding lists the keys that it needs. */
async function* findingsOf(store: SealedStore, progress: ProgressLine): AsyncGenerator<ArchiveFinding> {
  const reads = new ReadProgress(await store.list(), (share) => progress.show(`verifying ${store.location}`, share))
  let isIntact = true
  for await (const finding of verifyArchive(await Archive.open(reads.trackArchive(store)))) {
    isIntact &&= finding.problem === undefined
    yield finding
  }
  const ids = [...store.keysMet].filter((id) => id !== undefined)
  if (!isIntact || ids.length === 0) return
  const facts = { keys: ids.sort().join(' '), plain: store.keysMet.has(undefined) ? 'some' : 'none' }
  yield { part: 'encryption', facts, problem: undefined }
}
