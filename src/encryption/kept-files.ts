// Files that a member keeps only for its operator: etcd's originals after an import, and damaged parts that were set aside.
// When encryption is switched on they are sealed in place, so that nothing is lost and nothing stays readable.

import { basename, dirname } from 'node:path'
import type { FileSystem, Sealer } from '../env/index.js'
import { type ByteSource, withSource } from '../storage/index.js'
import { isSealedFile, openSealedFile, sealChunks } from './sealed-file.js'

const KEPT = /^etcd(?:\.\w+)?$|\.(?:broken|damaged|moved|snap\.db)$/
/** Databases that can be made again: for an etcd that takes over, and from an archive. */
const DISPOSABLE = /^(?:db|first-state\.db)(?:\.part)?$/
const UNFINISHED = '.sealing'
const CHUNK_BYTES = 1024 * 1024

export interface MemberFolders {
  readonly memberDir: string
  readonly snapDir: string
  readonly walDir: string
}

/** Call it with the plain file system, when store and log are open. Can be repeated after a crash. */
export async function sealKeptFiles(
  fs: FileSystem,
  folders: MemberFolders,
  sealer: Sealer,
  onProgress: () => void,
): Promise<void> {
  for (const folder of [folders.memberDir, folders.snapDir, folders.walDir]) {
    for (const name of await fs.list(folder)) if (DISPOSABLE.test(name)) await fs.remove(`${folder}/${name}`)
    await fs.syncDirectory(folder)
  }
  for await (const path of keptFiles(fs, folders)) {
    await withSource(fs, path, async (source) => {
      if (!(await isSealedFile(source))) await putFile(fs, path, sealChunks(chunksOf(source, onProgress), sealer))
    })
  }
}

/** Yields the paths of all kept files. */
export async function* keptFiles(
  fs: FileSystem,
  { memberDir, snapDir, walDir }: MemberFolders,
): AsyncGenerator<string> {
  const kept = new Set<string>()
  for (const folder of [memberDir, snapDir, walDir]) {
    for (const name of await fs.list(folder)) if (KEPT.test(name)) kept.add(`${folder}/${name}`)
  }
  if (await fs.exists(`${walDir}.damaged`)) kept.add(`${walDir}.damaged`)
  for (const root of kept) yield* filesUnder(fs, root)
}

/**
 * Writes the plain content of the sealed files at or under `from` to the same places at `to`. Returns their number.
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
      await putFile(fs, target, chunksOf(content))
      count++
    })
  }
  return count
}

async function* filesUnder(fs: FileSystem, path: string): AsyncGenerator<string> {
  if (path.endsWith(UNFINISHED) || basename(path) === 'lost+found') return
  const names = await fs.list(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOTDIR') throw error
  })
  if (names === undefined) yield path
  else for (const name of names) yield* filesUnder(fs, `${path}/${name}`)
}

async function* chunksOf(source: ByteSource, onChunk?: () => void): AsyncGenerator<Uint8Array> {
  for (let pos = 0; pos < source.sizeBytes; pos += CHUNK_BYTES) {
    onChunk?.()
    yield await source.read(pos, CHUNK_BYTES)
  }
}

/** Creates or replaces a file atomically and durably. */
async function putFile(fs: FileSystem, path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const temporary = path + UNFINISHED
  await fs.remove(temporary)
  const file = await fs.open(temporary, 'create')
  try {
    let position = 0
    for await (const chunk of chunks) {
      await file.write(chunk, position)
      position += chunk.length
    }
    await file.syncData()
    await fs.rename(temporary, path)
  } finally {
    await file.close()
    await fs.remove(temporary)
  }
  await fs.syncDirectory(dirname(path))
}
