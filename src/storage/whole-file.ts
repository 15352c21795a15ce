import type { FileSystem } from '../env/index.js'

/** Writes a small file atomically and durably. */
export async function writeWhole(fs: FileSystem, directory: string, name: string, text: string): Promise<void> {
  const path = `${directory}/${name}`
  const temporary = `${path}.tmp`
  await fs.remove(temporary)
  const file = await fs.open(temporary, 'create')
  try {
    await file.writeDurably(Buffer.from(text), 0)
  } finally {
    await file.close()
  }
  await fs.rename(temporary, path)
  await fs.syncDirectory(directory)
}
