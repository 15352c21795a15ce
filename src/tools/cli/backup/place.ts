// Location of the archive: `--to` and `--from`.

import { randomBytes } from 'node:crypto'
import { access, constants } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { type ArchiveStore, DirectoryStore, SealedStore } from '../../../backup/archive/index.ts'
import type { S3Store } from '../../../backup/archive/s3/index.ts'
import { parseS3Url } from '../../../base/index.ts'
import type { Logger } from '../../../env/index.ts'
import { nodeFileSystem, systemClock } from '../../../host/index.ts'
import { encryptionKeysFromFlags } from '../common/encryption-keys.ts'
import { fileError, isDirectory } from '../common/file-error.ts'
import { type Flag, type FlagValues, textFlag } from '../common/flags.ts'
import { CommandFailed, badArguments } from '../common/run.ts'
import { refuseVanishedArchive } from './known-archive.ts'

const HELP = 'directory of the archive, or s3://bucket/prefix (required)'
export const FROM_FLAG: Flag = textFlag('from', '', HELP)
export const TO_FLAG: Flag = textFlag('to', '', HELP)

const S3 = 's3://'

/** Opens the archive for writing. Creates a missing directory, but not a missing bucket. */
export const openArchiveToWrite = async (flags: FlagValues, writer: string, logger: Logger): Promise<SealedStore> => {
  const keys = await encryptionKeysFromFlags(flags)
  return new SealedStore(await prepareTarget(flags, writer, logger), keys)
}

const prepareTarget = async (flags: FlagValues, writer: string, logger: Logger): Promise<ArchiveStore> => {
  const path = pathOf(flags, TO_FLAG.name)
  if (path.startsWith(S3)) {
    const store = await openS3(TO_FLAG.name, path, writer, logger)
    await store.prepare(systemClock.wallMs())
    return store
  }
  refuseUrl(flags.text(TO_FLAG.name))
  await checkDirectory(TO_FLAG.name, path)
  await refuseVanishedArchive(path)
  const store = new DirectoryStore({ fs: nodeFileSystem(), path, writer })
  try {
    await store.prepare(logger)
  } catch (error) {
    throw fileError(error, path)
  }
  return store
}

/** Refuses a URL such as gs://bucket in `--to`, which would otherwise name a local directory. */
const refuseUrl = (url: string): void => {
  if (!/^[a-z][a-z\d+.-]+:\/\//i.test(url)) return
  throw badArguments(
    `--to: ${url} is neither a directory nor s3://bucket/prefix; for a store other than Amazon S3, use s3:// and set ` +
      'AWS_ENDPOINT_URL_S3',
  )
}

/** Opens the archive for reading. */
export const openArchiveToRead = async (flags: FlagValues): Promise<SealedStore> =>
  new SealedStore(
    await openArchive(FROM_FLAG.name, pathOf(flags, FROM_FLAG.name)),
    await encryptionKeysFromFlags(flags),
  )

/** Opens an archive for reading, without decryption. `flag` is the flag that gave `path`, for error messages. */
export const openArchive = async (flag: string, path: string): Promise<DirectoryStore | S3Store> => {
  const fs = nodeFileSystem()
  if (path.startsWith(S3)) return openS3(flag, path, undefined)
  if (!(await fs.exists(path))) throw new CommandFailed(`${path}: no such directory`)
  await checkDirectory(flag, path)
  return new DirectoryStore({ fs, path })
}

const checkDirectory = async (flag: string, path: string): Promise<void> => {
  if ((await nodeFileSystem().exists(path)) && !(await isDirectory(path))) {
    throw badArguments(`--${flag}: ${path} is not a directory; an archive is the directory with all its files`)
  }
}

const pathOf = (flags: FlagValues, name: string): string => {
  const path = flags.text(name)
  if (path === '') throw badArguments(`--${name} is required`)
  return withoutSlash(path)
}

export const withoutSlash = (path: string): string => (path.length > 1 && path !== S3 ? path.replace(/\/+$/, '') : path)

const openS3 = async (flag: string, url: string, writer: string | undefined, logger?: Logger): Promise<S3Store> => {
  const location = parseS3Url(url)
  if (location === undefined) throw badArguments(`--${flag}: ${url} is not of the form s3://bucket/prefix`)
  const [{ connectS3, S3Bucket, S3Store }, { s3Environment }] = await Promise.all([
    import('../../../backup/archive/s3/index.ts'),
    import('../../../s3/index.ts'),
  ])
  const fs = nodeFileSystem()
  const client = await connectS3({ ...s3Environment(), bucket: location.bucket })
  return new S3Store({
    bucket: new S3Bucket({ client, ...location }),
    fs,
    temporaryDirectory: await temporaryDirectory(),
    id: writer ?? randomBytes(4).toString('hex'),
    isWriter: writer !== undefined,
    logger,
  })
}

const DISK_DIRECTORY = '/var/tmp'

/** Prefers `/var/tmp` (file-hierarchy(7)): full snapshots are large, and `/tmp` is often in memory. TMPDIR wins. */
export const temporaryDirectory = async (
  env: Readonly<Record<string, string | undefined>> = process.env,
): Promise<string> => {
  if (env.TMPDIR || env.TMP || env.TEMP || process.platform === 'win32') return tmpdir()
  return access(DISK_DIRECTORY, constants.W_OK).then(
    () => DISK_DIRECTORY,
    () => tmpdir(),
  )
}
