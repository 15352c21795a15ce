import { type FileSystem, replaceFile } from '../env/index.ts'

/** Writes a small text file atomically and durably. */
export const writeTextAtomically = (fs: FileSystem, directory: string, name: string, text: string): Promise<void> =>
  replaceFile(fs, `${directory}/${name}`, Buffer.from(text))
