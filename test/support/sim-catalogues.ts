// Replaces LevelDB on a simulated disk. A file in the store's directory names each catalogue, so that it follows
// renames. Each batch is a durable write that takes space until the next `sync`.
import type { Backend } from '#src/env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { writeTextAtomically } from '#src/storage/index.ts'
import type { SimFileSystem } from './sim-file-system.ts'

export function simCatalogues(
  fs: SimFileSystem,
  catalogues: MemoryBackend[] = [],
): (directory: string) => Promise<Backend> {
  return async (directory) => {
    const path = `${directory}/CURRENT`
    if (!(await fs.exists(path)))
      await writeTextAtomically(fs, directory, 'CURRENT', `${catalogues.push(new MemoryBackend()) - 1} `)
    const rows = catalogues[Number.parseInt(Buffer.from(fs.content(path).subarray(0, 16)).toString())]!
    const nothing = async (): Promise<void> => undefined
    return {
      get: (bucket, key) => rows.get(bucket, key),
      scan: (bucket, lo, hi) => rows.scan(bucket, lo, hi),
      view: () => rows.view(),
      write: async (batch) => {
        const file = await fs.open(path, 'edit')
        const bytes = batch.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 1)
        await file
          .writeDurably(Buffer.alloc(bytes, ' '), fs.content(path).length)
          .catch((cause: Error) => Promise.reject(new Error(`catalogue: ${cause.message}`, { cause })))
          .finally(() => file.close())
        await rows.write(
          batch.map((row) => ({ ...row, key: Buffer.from(row.key), value: row.value && Buffer.from(row.value) })),
        )
      },
      sync: async () => fs.replace(path, fs.content(path).subarray(0, 16)),
      reclaim: nothing,
      close: nothing,
    }
  }
}
