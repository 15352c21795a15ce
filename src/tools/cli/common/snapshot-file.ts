import { nodeFileSystem } from '../../../host/index.ts'
import { type ByteSource, fileSource } from '../../../storage/index.ts'
import { mustBeFile } from './file-error.ts'
import { ProgressLine } from './progress.ts'

/** Opens a snapshot file for `read`, and shows the progress. `passes` is how often `read` goes through the file. */
export async function readSnapshotFile<T>(
  path: string,
  passes: number,
  read: (source: ByteSource, endProgress: () => void) => Promise<T>,
): Promise<T> {
  await mustBeFile(path, 'stat')
  const file = await nodeFileSystem().open(path, 'read')
  const progress = new ProgressLine()
  try {
    const source = await fileSource(path, file)
    let [bytes, isShown] = [0, true]
    const counted: ByteSource = {
      ...source,
      read: (position, length) => {
        bytes += length
        if (isShown) progress.show(`reading ${path}`, Math.min(1, bytes / source.sizeBytes / passes))
        return source.read(position, length)
      },
    }
    return await read(counted, () => {
      isShown = false
      progress.end()
    })
  } finally {
    progress.end()
    await file.close()
  }
}
