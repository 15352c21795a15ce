import { nodeFileSystem, openLogger, systemClock } from '../../host/index.js'
import { restoreSnapshot } from '../../backup/snapshot/index.js'
import { mustBeFile } from './common/file-error.js'
import { FORMAT_FLAG, IGNORED_FLAGS } from './common/format.js'
import { NEW_MEMBER_FLAGS, newMemberOf } from './common/new-member.js'
import { ProgressLine } from './common/progress.js'
import { CommandFailed, Exit, type Subcommand } from './common/run.js'

export const restore: Subcommand = {
  usage: '<filename> --data-dir {output dir} [flags]',
  summary: 'Creates a data directory from a snapshot, for a member of a new cluster',
  details: 'Without --data-dir, the directory is <name>.etcd.',
  flags: [
    FORMAT_FLAG,
    ...IGNORED_FLAGS,
    { name: 'initial-memory-map-size', kind: 'uint', value: '0', help: 'no effect; accepted as in etcdutl' },
    ...NEW_MEMBER_FLAGS,
    {
      name: 'skip-hash-check',
      kind: 'bool',
      value: 'false',
      help: 'ignore the hash of the snapshot (required if copied from a data directory)',
    },
    { name: 'bump-revision', kind: 'uint', value: '0', help: 'how much to increase the latest revision after restore' },
    {
      name: 'mark-compacted',
      kind: 'bool',
      value: 'false',
      help: 'compact everything before the increased revision (required if --bump-revision > 0, disallowed otherwise)',
    },
  ],
  run: async (flags, args) => {
    const [path] = args
    if (path === undefined || args.length !== 1) {
      throw new CommandFailed('snapshot restore requires exactly one argument', Exit.badArguments)
    }
    const bumpRevision = flags.count('bump-revision')
    if (bumpRevision > 0 !== flags.isOn('mark-compacted')) {
      throw new CommandFailed('--mark-compacted required if --revision-bump > 0', Exit.badArguments)
    }
    const member = await newMemberOf(flags)
    await mustBeFile(path, 'open')
    const { dataDir, walDir } = member
    const logger = openLogger({ level: 'info', format: 'console', outputs: ['stderr'], rotation: undefined })
    const paths = { path, 'data-dir': dataDir, 'wal-dir': walDir ?? `${dataDir}/member/wal` }
    logger.info('restoring snapshot', paths)
    const progress = new ProgressLine()
    try {
      await restoreSnapshot({
        fs: nodeFileSystem(),
        clock: systemClock,
        logger,
        path,
        ...member,
        skipHashCheck: flags.isOn('skip-hash-check'),
        bumpRevision,
        onProgress: (step, share) =>
          progress.show(step === 'reading' ? `reading ${path}` : `writing ${dataDir}`, share),
      })
    } finally {
      progress.end()
    }
    logger.info('restored snapshot', paths)
  },
}
