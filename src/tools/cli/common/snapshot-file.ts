import { nodeFileSystem } from '../../../host/index.js'
import { type ByteSource, fileSource } from '../../../storage/index.js'
import { mustBeFile } from './file-error.js'
import { ProgressLine } from './progress.js'

/** Opens a snapshot file for `read`, which goes through it `passes` times, and shows the progress. */
export async function readSnapshotFile<T>(
  path: string,
  passes: number,
  read: (source: ByteSource) => Promise<T>,
): Promise<T> {
  await mustBeFile(path, 'stat')
  const file = await nodeFileSystem().open(path, 'read')
  const progress = new ProgressLine()
  try {
    const source = await fileSource(path, file)
    let bytes = 0
    return await read({
      ...source,
      read: (position, length) => {
        bytes += length
        progress.show(`reading ${path}`, Math.min(1, bytes / source.sizeBytes / passes))
        return source.read(position, length)
      },
    })
  } finally {
    progress.end()
    await file.close()
  }
}
