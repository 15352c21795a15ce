import { errorText } from '../../base/index.js'
import { callFailure, Client, type ClientOptions } from '../../client/index.js'
import { STORE_DIRECTORIES } from '../../env/index.js'
import { giveToOwner, nodeFileSystem, nodeDirectories, systemClock } from '../../host/index.js'
import { leaveDatabaseIn, saveSnapshot } from '../../backup/snapshot/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { CONNECTION_FLAGS, connectionOf } from './common/connection.js'
import { KEYS_FLAG } from './common/encryption-keys.js'
import { type FlagValues, boolFlag, durationFlag, textFlag } from './common/flags.js'
import { ProgressLine } from './common/progress.js'
import { CommandFailed, Exit, type Subcommand, badArguments, onlyArgument } from './common/run.js'
import { salvage } from './snapshot-salvage.js'

export const save: Subcommand = {
  usage: '{<filename> | --data-dir {dir} | <filename> --data-dir {dir} --salvage} [flags]',
  summary: 'Saves a snapshot of a running member, or of the data directory of a stopped one',
  details:
    "With --data-dir alone, it writes etcd's database into that directory, so that etcd can take over the member.\n" +
    'With --salvage, it saves what is readable in a corrupt data directory, and lists what is lost.\n' +
    'A salvage exits with 2 if the listed values are lost, and with 3 if more may be lost.',
  environment: 'ETCDCTL',
  flags: [
    textFlag('endpoints', '127.0.0.1:2379', 'gRPC endpoint of the member'),
    ...CONNECTION_FLAGS,
    durationFlag('command-timeout', '0s', 'timeout of the whole command; 0 disables it'),
    durationFlag('keepalive-time', '2s', 'interval of keepalive pings'),
    textFlag('data-dir', '', 'data directory of a stopped member'),
    textFlag('wal-dir', '', 'WAL directory of that member, if it is separate'),
    boolFlag('salvage', 'save what is readable in a corrupt --data-dir'),
    KEYS_FLAG,
  ],
  run: async (flags, args) => {
    if (flags.isOn('salvage')) return salvage(flags, args)
    if (flags.isGiven(KEYS_FLAG.name)) process.stderr.write('Warning: the snapshot is not encrypted\n')
    if (flags.isGiven('data-dir')) return writeEtcdDatabase(flags, args)
    const path = onlyArgument(args, 'snapshot save expects one argument <filename>')
    const options = await optionsOf(flags)
    // gRPC sends the host name in TLS even for an IP address, and Node.js would print a deprecation warning that
    // operators cannot act on.
    process.noDeprecation = true
    const progress = new ProgressLine()
    let client: Client | undefined
    try {
      client = await Client.connect(options)
      const { name, methods } = etcdserverpb.MaintenanceService
      const timeoutMs = flags.durationMs('command-timeout') || Infinity
      const parts = client.stream(name, methods.snapshot, new etcdserverpb.SnapshotRequest(), timeoutMs)
      const { version } = await saveSnapshot(nodeFileSystem(), path, parts, (share) =>
        progress.show(`saving ${path}`, share),
      )
      progress.end()
      process.stdout.write(`Snapshot saved at ${path}\n`)
      if (version !== '') process.stdout.write(`Server version ${version}\n`)
    } catch (error) {
      const message = callFailure(error)?.details ?? errorText(error)
      throw new CommandFailed(message, Exit.interrupted)
    } finally {
      progress.end()
      client?.close()
    }
  },
}

const writeEtcdDatabase = async (flags: FlagValues, args: readonly string[]): Promise<void> => {
  if (args.length > 0) throw badArguments('snapshot save --data-dir takes no file name, except with --salvage')
  const memberDir = `${flags.text('data-dir')}/member`
  const walDir = flags.text('wal-dir') || `${memberDir}/wal`
  const parts = {
    fs: nodeFileSystem(),
    clock: systemClock,
    freeBytes: (path: string) => nodeDirectories.freeBytes(path),
  }
  const { path, sizeBytes } = await leaveDatabaseIn(parts, flags.text('data-dir'), walDir)
  for (const directory of ['snap', ...STORE_DIRECTORIES])
    await giveToOwner(`${memberDir}/${directory}`).catch(ifMissing)
  process.stdout.write(`Wrote ${path}, ${sizeBytes} bytes: etcd can go on in this directory\n`)
}

const ifMissing = (error: unknown): void => {
  if ((error as { readonly code?: unknown }).code !== 'ENOENT') throw error
}

const optionsOf = async (flags: FlagValues): Promise<ClientOptions> => {
  const endpoints = flags.text('endpoints').split(',')
  if (endpoints.length !== 1) {
    const all = endpoints.join(' ')
    throw new CommandFailed(`snapshot must be requested to one selected node, not multiple [${all}]`, Exit.interrupted)
  }
  return { ...(await connectionOf(flags)), endpoint: endpoints[0]! }
}
