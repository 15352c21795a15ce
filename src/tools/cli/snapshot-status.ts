import { nodeFileSystem } from '../../host/index.js'
import { type SnapshotStatus, snapshotStatus } from '../../backup/snapshot/index.js'
import { humanBytes } from '../../server/config/index.js'
import { fileSource } from '../../storage/index.js'
import { mustBeFile } from './common/file-error.js'
import { type Field, FORMAT_FLAG, IGNORED_FLAGS, checkFormat, formatRow } from './common/format.js'
import { ProgressLine } from './common/progress.js'
import { CommandFailed, Exit, type Subcommand } from './common/run.js'

export const status: Subcommand = {
  usage: '<filename> [flags]',
  summary: 'Checks a snapshot file and prints its hash, revision, number of keys and size',
  flags: [FORMAT_FLAG, ...IGNORED_FLAGS],
  run: async (flags, args) => {
    const [path] = args
    if (path === undefined || args.length !== 1) {
      throw new CommandFailed('snapshot status requires exactly one argument', Exit.badArguments)
    }
    const format = flags.text(FORMAT_FLAG.name)
    checkFormat(format)
    const found = await read(path)
    process.stdout.write(formatRow(format, fieldsOf(found)))
    if (!found.hasChecksum)
      process.stderr.write(`${path} has no SHA-256 at its end: restore it with --skip-hash-check\n`)
  },
}

const read = async (path: string): Promise<SnapshotStatus> => {
  const fs = nodeFileSystem()
  await mustBeFile(path, 'stat')
  const file = await fs.open(path, 'read')
  const progress = new ProgressLine()
  try {
    const source = await fileSource(path, file)
    let bytes = 0
    return await snapshotStatus({
      ...source,
      read: (position, length) => {
        bytes += length
        // The file is read three times: for its SHA-256, for pages and hash, and for the keys.
        progress.show(`reading ${path}`, Math.min(1, bytes / source.sizeBytes / 3))
        return source.read(position, length)
      },
    })
  } finally {
    progress.end()
    await file.close()
  }
}

const fieldsOf = ({ hash, revision, totalKey, totalSize, version }: SnapshotStatus): Field[] => [
  { json: 'hash', field: 'Hash', title: 'HASH', value: hash, text: hash.toString(16) },
  { json: 'revision', field: 'Revision', title: 'REVISION', value: revision },
  { json: 'totalKey', field: 'Keys', title: 'TOTAL KEYS', value: totalKey },
  { json: 'totalSize', field: 'Size', title: 'TOTAL SIZE', value: totalSize, text: humanBytes(totalSize) },
  { json: 'version', field: 'Version', title: 'VERSION', value: version },
]
