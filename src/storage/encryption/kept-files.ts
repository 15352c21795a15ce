// Encrypts "kept files", which a member retains only for its operator: etcd's originals after an import, and corrupt
// parts that were set aside. They are encrypted in place, so that nothing is lost and nothing stays readable.
//
// Each start also warns of other files that may hold plain data. Files that neither etcd nor quorate has written are
// never opened or changed.

import { basename, dirname, relative, resolve, sep } from 'node:path'
import {
  type FileHandle,
  type FileSystem,
  type Logger,
  SEALED_MAGIC,
  type Sealer,
  isSealed,
  replaceFile,
} from '../../env/index.ts'
import {
  type ByteSource,
  damagedDataDirs,
  classifyMemberPath,
  usesDefaultWalDir,
  isAbandonedDatabase,
  isOwnPath,
  replaceOutput,
  withSource,
} from '../index.ts'
import { isSealedFile, openSealedFile, sealChunks } from './sealed-file.ts'

const UNFINISHED = '.sealing'
const CHUNK_BYTES = 1024 * 1024
/** Maximum number of paths in the warning about unencrypted files. Further files are only counted. */
const NAMED_MAX = 20

export interface MemberDirectories {
  readonly memberDir: string
  readonly snapDir: string
  readonly walDir: string
  /** Other paths that lead to these directories. They are skipped, so that files in use are not encrypted in place. */
  readonly aliases?: readonly string[]
}

/**
 * Encrypts the files retained for the operator, and deletes databases that can be recreated. Call it with the
 * unencrypted file system, when store and log are open. Can be repeated after a crash.
 */
export async function sealKeptFiles(
  fs: FileSystem,
  directories: MemberDirectories,
  sealer: Sealer,
  onProgress: () => void,
): Promise<void> {
  for (const directory of [directories.memberDir, directories.snapDir]) {
    for (const name of await fs.list(directory)) {
      if (classifyMemberPath('member', ownPathOf(directories, `${directory}/${name}`)).isDisposable)
        await fs.remove(`${directory}/${name}`)
    }
    await fs.syncDirectory(directory)
  }
  for await (const path of keptFiles(fs, directories)) await sealFile(fs, path, sealer, onProgress)
}

/**
 * Seals plain kept files that have appeared since the conversion, and logs whether any file may hold plain data. Call
 * it with the plain file system at each start, when store and log are open and encrypted.
 */
export async function sealOrReportPlainFiles(
  fs: FileSystem,
  directories: MemberDirectories,
  sealer: Sealer,
  { logger, onProgress }: { readonly logger: Logger; readonly onProgress: () => void },
): Promise<void> {
  const { snapDir } = directories
  const paths: string[] = []
  let count = 0
  for await (const { path, ownPath } of unencrypted(fs, directories)) {
    onProgress()
    try {
      if (dirname(ownPath) === 'snap' && isAbandonedDatabase(basename(path))) {
        await fs.remove(path)
        await fs.syncDirectory(snapDir)
        logger.info('removed an unfinished database of etcd', { path })
        continue
      }
      if (isKeptFile(ownPath)) {
        await sealFile(fs, path, sealer, onProgress)
        continue
      }
    } catch (error) {
      logger.warn('failed to encrypt or remove a file', { path, error, event: 'setting' })
    }
    if (count++ < NAMED_MAX) paths.push(path)
  }
  if (count === 0) logger.info('all data of this member is encrypted')
  else
    logger.warn('these files may hold unencrypted data; remove them, or move them elsewhere', {
      paths,
      count,
      event: 'setting',
    })
}

interface Unencrypted {
  readonly path: string
  /** Result of `ownPathOf`; '' for a directory. */
  readonly ownPath: string
}

/** Maps `path` to its usual path relative to `member/`, also under --wal-dir. Returns '' if it is not the member's. */
function ownPathOf(directories: MemberDirectories, path: string, isDirectory = false): string {
  const place = logPlaces(directories).findIndex((directory) => resolve(directory) === resolve(dirname(path)))
  if (place >= 0 && !isDirectory && isOwnPath('wal', basename(path)))
    return `${place === 0 ? 'wal' : 'wal.damaged'}/${basename(path)}`
  const ownPath = relative(directories.memberDir, path).replaceAll(sep, '/')
  // If --wal-dir points elsewhere, `member/wal` is a leftover and does not count as the member's.
  const isLeftover = /^wal(?:\/|$)/.test(ownPath) && !usesDefaultWalDir(directories)
  return !isLeftover && isOwnPath('member', ownPath, isDirectory) ? ownPath : ''
}

/** Returns the directory of the log, and then those for a log that was set aside. */
const logPlaces = ({ walDir }: MemberDirectories): string[] => [
  walDir,
  ...Object.values(damagedDataDirs(walDir, 'wal')),
]

const isKeptFile = (ownPath: string): boolean => classifyMemberPath('member', ownPath).isKept

/** Yields the files that may hold unencrypted data. A directory that is not the member's is yielded as a whole. */
async function* unencrypted(fs: FileSystem, directories: MemberDirectories): AsyncGenerator<Unencrypted> {
  const dataDir = dirname(resolve(directories.memberDir))
  const roots = [dataDir, directories.memberDir, ...logPlaces(directories)].map((root) => resolve(root))
  const seen = new Set(directories.aliases?.map((path) => resolve(path)))
  async function* visit(directory: string): AsyncGenerator<Unencrypted> {
    if (seen.has(directory)) return
    seen.add(directory)
    for (const name of (await namesIn(fs, directory)) ?? []) {
      const path = resolve(directory, name)
      const names = await namesIn(fs, path)
      const ownPath = ownPathOf(directories, path, names !== undefined)
      const { plain, isKept } = classifyMemberPath('member', ownPath, names !== undefined)
      if (names !== undefined) {
        const holdsRoot = roots.some((root) => (root + sep).startsWith(path + sep))
        if (holdsRoot || isKept || plain !== 'maybe') yield* visit(path)
        // `fixtures` holds the certificates of --auto-tls.
        else if (names.length > 0 && path !== resolve(dataDir, 'fixtures')) yield { path, ownPath: '' }
      } else if (plain !== 'never') {
        const isMarked = isKept || plain === 'unmarked'
        if (!isMarked || !(await isEncryptedFile(fs, path))) yield { path, ownPath }
      }
    }
  }
  for (const root of roots) yield* visit(root)
}

/** Lists a directory. Returns undefined for a file or an unreadable directory, but treats `lost+found` as empty. */
const namesIn = (fs: FileSystem, path: string): Promise<string[] | undefined> =>
  fs.list(path).catch(() => (basename(path) === 'lost+found' ? [] : undefined))

/** An empty file counts as encrypted. */
const isEncryptedFile = (fs: FileSystem, path: string): Promise<boolean> =>
  withSource(
    fs,
    path,
    async (source) =>
      source.sizeBytes === 0 || isSealed(await source.read(0, SEALED_MAGIC.length)) || isSealedFile(source),
  ).catch(() => false)

async function sealFile(fs: FileSystem, path: string, sealer: Sealer, onProgress: () => void): Promise<void> {
  if (await withSource(fs, path, isSealedFile)) return
  // The original is closed before the rename: Windows does not replace an open file.
  const write = (file: FileHandle): Promise<void> =>
    withSource(fs, path, (source) => writeChunks(file, sealChunks(chunksOf(source, onProgress), sealer)))
  await replaceFile(fs, path, write, path + UNFINISHED)
}

/** Yields the paths of all files that the member retains only for its operator. */
export async function* keptFiles(fs: FileSystem, directories: MemberDirectories): AsyncGenerator<string> {
  const seen = new Set(directories.aliases?.map((path) => resolve(path)))
  async function* visit(directory: string): AsyncGenerator<string> {
    if (seen.has(resolve(directory))) return
    seen.add(resolve(directory))
    for (const name of (await namesUnlessFile(fs, directory)) ?? []) {
      const path = `${directory}/${name}`
      if (ownPathOf(directories, path, true) !== '') yield* visit(path)
      else if (isKeptFile(ownPathOf(directories, path)) && (await namesUnlessFile(fs, path)) === undefined) yield path
    }
  }
  for (const root of [directories.memberDir, ...logPlaces(directories)]) yield* visit(root)
}

const namesUnlessFile = (fs: FileSystem, path: string): Promise<string[] | undefined> =>
  fs.list(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOTDIR') throw error
    return undefined
  })

/**
 * Writes the plain content of the sealed files at or under `from` to the same relative paths at `to`. Returns their
 * number.
 * @throws KeyRefused, BboltCorrupt
 */
export async function unsealFiles(fs: FileSystem, from: string, to: string, sealer: Sealer): Promise<number> {
  let count = 0
  for await (const path of filesUnder(fs, from)) {
    await withSource(fs, path, async (source) => {
      if (!(await isSealedFile(source))) return
      const content = await openSealedFile(source, sealer)
      const target = to + path.slice(from.length)
      await fs.makeDirectory(dirname(target))
      await replaceOutput(fs, target, (file) => writeChunks(file, chunksOf(content)))
      count++
    })
  }
  return count
}

async function* filesUnder(fs: FileSystem, path: string): AsyncGenerator<string> {
  if (path.endsWith(UNFINISHED) || basename(path) === 'lost+found') return
  const names = await namesUnlessFile(fs, path)
  if (names === undefined) yield path
  else for (const name of names) yield* filesUnder(fs, `${path}/${name}`)
}

async function* chunksOf(source: ByteSource, onChunk?: () => void): AsyncGenerator<Uint8Array> {
  for (let pos = 0; pos < source.sizeBytes; pos += CHUNK_BYTES) {
    onChunk?.()
    yield await source.read(pos, CHUNK_BYTES)
  }
}

async function writeChunks(file: FileHandle, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let position = 0
  for await (const chunk of chunks) {
    await file.write(chunk, position)
    position += chunk.length
  }
}
