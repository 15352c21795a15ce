// On macOS fsync passes data to the drive, which may keep it in its cache and lose it in a power cut. LevelDB 1.20 uses
// nothing stronger. A sync of Node.js (F_FULLFSYNC) empties that cache, so one follows each change of the catalogue.
// A batch is then durable when `write` resolves, and only after that are the files that it made obsolete freed.

import { type Backend, type FileSystem, neededFilesOf } from '../../env/index.ts'

export function withFullSync(catalogue: Backend, fs: FileSystem, directory: string): Backend {
  const fully = async (change: Promise<void>): Promise<void> => {
    await change
    await fs.syncDirectory(directory)
  }
  return {
    get: (bucket, key) => catalogue.get(bucket, key),
    scan: (bucket, lo, hi, sliceBytes) => catalogue.scan(bucket, lo, hi, sliceBytes),
    view: () => catalogue.view(),
    write: (rows) => fully(catalogue.write(rows)),
    sync: () => fully(catalogue.sync()),
    reclaim: () => fully(catalogue.reclaim()),
    neededFiles: () => neededFilesOf(catalogue),
    close: () => catalogue.close(),
  }
}
