// Tells the files of a member from those that an operator keeps beside them. Code that removes, renames or rewrites
// files from a listing asks here, or asks the recogniser of one sort, which stands beside the maker of its names.
//
// A name counts if etcd, LevelDB or any release gives it, and only in its own kind of directory.

import { resolve } from 'node:path'
import { type FileSystem, LOG_RESERVE_FILE } from '../env/index.js'
import { isBrokenSegment, isLogTemporary, isSegment } from './format/segment-name.js'
import { isLevelFile } from './leveldb/index.js'
import { isSnapDirectoryFile } from './snap/snap-directory.js'
import { fileNumberOf } from './values/value-file.js'
import { parseMark } from './store-mark.js'

/** `data` is a data directory: `member/etcd` is one too. `guard` is `ENCRYPTION_GUARD`. */
type DirectoryKind = 'data' | 'member' | 'wal' | 'snap' | 'store' | 'guard'

/** Name of the directory with etcd's files from the import `number`, which counts from 1. */
export const originalName = (number: number): string => (number === 1 ? 'etcd' : `etcd.${number}`)
const isOriginal = (name: string): boolean => /^etcd(?:\.[1-9]\d{0,2})?$/.test(name)

/** Name of `member/wal` once its log is in `--wal-dir`. `number` counts from 1. */
export const movedLogName = (number: number): string => (number === 1 ? 'wal.moved' : `wal.moved.${number}`)
const isMovedLog = (name: string): boolean => /^wal\.moved(?:\.[1-9]\d{0,2})?$/.test(name)

/** Name of `member` while a restore writes it. */
export const UNFINISHED_RESTORE = 'member.part'

/** Empty file in `member/` while the old files of log and snapshots move to `damagedPlaces`. */
export const SETTING_ASIDE_FILE = 'setting-aside'

/** Returns the two directories that can hold the files of `directory` after a member has replaced itself. */
export const damagedPlaces = (directory: string, kind: 'wal' | 'snap'): { beside: string; inside: string } => {
  const path = directory.replace(/\/+$/, '')
  return { beside: `${path}.damaged`, inside: `${path}/${kind}.damaged` }
}

export const hasUsualLog = ({ memberDir, walDir }: { readonly memberDir: string; readonly walDir: string }): boolean =>
  resolve(walDir) === resolve(memberDir, 'wal')

const MEMBER_FILES = [
  /^(?:keyring(?:\.copy)?|held-version|(?:cluster|place|rebuild)\.json)(?:\.tmp)?$/,
  /^(?:db\.(?:unused|broken)|first-state\.db)(?:\.part)?$/,
  /^(?:reserve|\.touch|order\.(?:force|restore|restoring)\..+)$/,
]

const FILES: Record<DirectoryKind, (name: string) => boolean> = {
  data: () => false,
  member: (name) => name === SETTING_ASIDE_FILE || MEMBER_FILES.some((pattern) => pattern.test(name)),
  wal: (name) => isSegment(name) || isBrokenSegment(name) || isLogTemporary(name) || name === LOG_RESERVE_FILE,
  snap: isSnapDirectoryFile,
  store: (name) => isLevelFile(name) || fileNumberOf(name) !== undefined || parseMark(name) !== undefined,
  guard: (name) => /^README(?:\.tmp)?$/.test(name),
}

/** Endings of a file's lock (host/pid-lock.ts), and of its unfinished encrypted copy (encryption/kept-files.ts). */
const COMPANION = /\.(?:lock|lock-dir|sealing)$/

function childKind(parent: DirectoryKind | undefined, name: string): DirectoryKind | undefined {
  if (parent === 'data') return name === 'member' ? 'member' : undefined
  if (parent === 'wal' || parent === 'snap') return name === `${parent}.damaged` ? parent : undefined
  if (parent !== 'member') return undefined
  if (isOriginal(name) || name === 'etcd.tmp') return 'data'
  if (/^wal(?:\.(?:tmp|moving|damaged))?$/.test(name) || isMovedLog(name)) return 'wal'
  if (/^snap(?:\.damaged)?$/.test(name)) return 'snap'
  if (/^store(?:\.next)?(?:\.(?:sealing|plain|broken|damaged))?$/.test(name)) return 'store'
  return name === '.touch' ? 'guard' : undefined
}

/** Tells whether a path belongs to a member. `path` has slashes, and starts in a directory of the kind `root`. */
export function isOwnPath(root: DirectoryKind, path: string, isDirectory = false): boolean {
  const names = path.split('/')
  const file = isDirectory ? undefined : names.pop()
  const kind = names.reduce<DirectoryKind | undefined>(childKind, root)
  return kind !== undefined && (file === undefined || FILES[kind](file.replace(COMPANION, '')))
}

/** Returns `isOwnPath` for one kind of directory. */
export const ownIn =
  (root: DirectoryKind) =>
  (path: string, isDirectory: boolean): boolean =>
    isOwnPath(root, path, isDirectory)

/** Lists the files in `directory` that `isWanted` accepts. A directory with such a name is somebody else's. */
export async function listFiles(
  fs: FileSystem,
  directory: string,
  isWanted: (name: string) => boolean,
): Promise<string[]> {
  const files: string[] = []
  for (const name of (await fs.list(directory)).filter(isWanted)) {
    await fs.list(`${directory}/${name}`).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTDIR') files.push(name)
      else if (error.code !== 'EACCES') throw error
    })
  }
  return files
}

/** Removes a member's files from `directory`, and then the directory if it is empty. The caller syncs its parent. */
export async function removeOwnFiles(fs: FileSystem, directory: string, kind: DirectoryKind): Promise<void> {
  const names = await listFiles(fs, directory, (name) => isOwnPath(kind, name))
  for (const name of names) await fs.remove(`${directory}/${name}`)
  if ((await fs.list(directory)).length === 0) await fs.removeTree(directory)
  else await fs.syncDirectory(directory)
}
