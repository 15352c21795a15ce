// Moves the log of etcd, or of a restore, from `member/wal` to the directory of `--wal-dir`. The segments are copied,
// because that directory may be on another disk, which a rename cannot reach, or a mounted volume, which cannot be
// replaced.
//
//   member/wal          valid until it is renamed to
//   member/wal.moving   the whole log; a start that finds it copies it again, to the directory that it was given
//   WAL_DIR/moving/     synced copies, which then move up by one directory; marks an unfinished log, as opposed to
//                       another member's
//   member/wal.moved    no longer needed
//
// A start without `--wal-dir` works after a crash at any step.

import type { FileSystem, Logger } from '../../env/index.js'
import { hasWal } from '../../storage/index.js'
import type { EtcdDirectory } from './original.js'
import { ImportRefused } from './refused.js'

/**
 * Does nothing if `walDir` has a log or `member/wal` has none. Durable when it resolves.
 * @throws ImportRefused, and FileLocked when another process uses the log
 */
export async function moveLog(
  { memberDir, walDir }: EtcdDirectory,
  { fs, logger }: { readonly fs: FileSystem; readonly logger: Logger },
): Promise<void> {
  const from = `${memberDir}/wal`
  const moving = `${from}.moving`
  const copies = `${walDir}/moving`
  const isDecided = await hasWal(fs, moving)
  if (await hasWal(fs, walDir)) {
    if (!isDecided) return
    if (!(await fs.exists(copies))) {
      throw new ImportRefused(`${walDir} holds another log than ${moving}, the log of this member. Choose an empty one`)
    }
  }
  const source = isDecided ? moving : from
  // Includes the broken segments that etcd keeps after a repair.
  const names = (await fs.list(source)).filter((name) => /\.wal(?:\.broken)?$/.test(name))
  if (names.length === 0) return
  // Check that no other process uses the log. The locks can be released at once: etcd opens the database first, and the
  // caller holds its lock.
  for (const name of names) await (await fs.lock(`${source}/${name}`)).release()
  await fs.removeTree(copies)
  await fs.makeDirectory(copies)
  for (const name of names) await fs.copy(`${source}/${name}`, `${copies}/${name}`)
  await fs.syncDirectory(copies)
  if (!isDecided) {
    await fs.rename(from, moving)
    await fs.syncDirectory(memberDir)
  }
  for (const name of names) await fs.rename(`${copies}/${name}`, `${walDir}/${name}`)
  await fs.syncDirectory(walDir)
  // Rename before removing: a part of the log must never look complete.
  const moved = `${from}.moved`
  await fs.removeTree(moved)
  await fs.rename(moving, moved)
  await fs.syncDirectory(memberDir)
  await fs.removeTree(moved)
  await fs.removeTree(copies)
  logger.info('moved the log to its own directory', { from, to: walDir })
}
