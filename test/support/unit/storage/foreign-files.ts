// Files of an operator, with names close to those of a member or an archive. Nothing may change them.

import { dirname } from 'node:path'
import type { FileSystem } from '#src/env/index.ts'
import type { EtcdDirectory } from '#src/server/import/original.ts'

const ZEROS = '0'.repeat(16)
const ANYWHERE = ['etcd.keys', 'notes.broken', 'disk.damaged/db']
const IN_MEMBER = [...ANYWHERE, 'db', 'etcd.bak/member/snap/db', 'files.moved']
const IN_SNAP = [...ANYWHERE, '0.snap', '0-monday.snap.db', 'feb.snap.db', 'tmp-copy/db', 'tmp1/db', 'tmp.txt']
const IN_LOG = [...ANYWHERE, 'db', 'etcd', 'notes.wal', '2027.tmp', `${ZEROS}-${ZEROS}.wal.bak`, 'moving/boxes']
const IN_ARCHIVE = ['.dump.sql.part', '.backup-1.part', '.0000000a-notes.part', 'full.db.bak', 'log.events.txt']

const below = (directory: string, names: readonly string[]): string[] => names.map((name) => `${directory}/${name}`)

export const foreignInMember = ({ memberDir, snapDir, walDir }: EtcdDirectory): string[] => [
  `${dirname(memberDir)}/member.part.db`,
  ...below(memberDir, IN_MEMBER),
  ...below(snapDir, IN_SNAP),
  ...below(walDir, IN_LOG),
]

export const foreignInArchive = (directory: string): string[] => below(directory, IN_ARCHIVE)

export const FOREIGN_CONTENT = Buffer.from('of the operator')

/** Creates the files durably. */
export async function plant(fs: FileSystem, paths: readonly string[]): Promise<void> {
  const directories = new Set(paths.map((path) => dirname(path)))
  for (const directory of directories) await fs.makeDirectory(directory)
  for (const path of paths) {
    const file = await fs.open(path, 'create')
    await file.writeDurably(FOREIGN_CONTENT, 0)
    await file.close()
  }
  for (const directory of directories) await fs.syncDirectory(directory)
}

/** Returns those of the planted files that are missing or have another content. */
export async function changedOf(fs: FileSystem, paths: readonly string[]): Promise<string[]> {
  const contents = await Promise.all(paths.map((path) => fs.readFile(path).catch(() => Buffer.alloc(0))))
  return paths.filter((_, i) => !FOREIGN_CONTENT.equals(contents[i]!))
}
