// Helpers that change LevelDB's files while it is closed. Like LevelDB itself, they bypass `FileSystem`.

import { open, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

export const fileStem = (number: number): string => String(number).padStart(6, '0')

/** Returns the name of the MANIFEST in use, which the file CURRENT holds. */
export const manifestIn = async (directory: string): Promise<string> => {
  const path = join(directory, 'CURRENT')
  const name = /^(MANIFEST-\d+)\n$/.exec(await readFile(path, 'latin1'))?.[1]
  if (name === undefined) throw new Error(`${path}: names no MANIFEST`)
  return name
}

export const writeDurably = async (path: string, bytes: Uint8Array): Promise<void> => {
  const file = await open(path, 'w', 0o600)
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}

export const syncDirectory = async (directory: string): Promise<void> => {
  if (process.platform === 'win32') return
  const handle = await open(directory, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Copies a file. Avoids Node.js' copyFile, because that calls fchown, which a sandbox may forbid. */
export const copyWhole = async (from: string, to: string): Promise<void> => writeFile(to, await readFile(from))

/** Links a table into another LevelDB's directory. Copies it if that fails, as for unprivileged users on Windows. */
export const linkOrCopyTable = (from: string, to: string): Promise<void> =>
  symlink(from, to).catch(() => copyWhole(from, to))
