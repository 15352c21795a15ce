// Removes unneeded segments piece by piece. Freeing 64 MB of a file at once blocks the file system's journal, and with
// it writes to the log: writes of 8 KB with a p99 of 0.2 ms took 10 to 12 ms while ten files were removed (ext4), and
// 0.5 ms while the files were shortened by 1 MB at a time.

import type { FileSystem } from '../../env/index.ts'
import { removedSegmentName } from '../format/segment-name.ts'

/**
 * Removes the segments `names` in `directory`, which are neither open nor needed. `pieceBytes` is the number of bytes
 * freed at a time.
 */
export const removeSegments = async (
  fs: FileSystem,
  directory: string,
  names: readonly string[],
  pieceBytes: number,
): Promise<void> => {
  if (names.length === 0) return
  const pathOf = (name: string): string => `${directory}/${removedSegmentName(name)}`
  for (const name of names) await fs.rename(`${directory}/${name}`, pathOf(name))
  // Sync the new names: under its old name a shortened file would look like a corrupt segment.
  await fs.syncDirectory(directory)
  for (const name of names) {
    await shorten(fs, pathOf(name), pieceBytes)
    await fs.remove(pathOf(name))
  }
}

/** Truncates a file step by step. Skips a file with another hard link, since that would destroy the linked copy. */
const shorten = async (fs: FileSystem, path: string, pieceBytes: number): Promise<void> => {
  const file = await fs.open(path, 'edit')
  try {
    if ((await file.linkCount()) > 1) return
    for (let left = (await file.sizeBytes()) - pieceBytes; left > 0; left -= pieceBytes) await file.truncate(left)
  } finally {
    await file.close()
  }
}
