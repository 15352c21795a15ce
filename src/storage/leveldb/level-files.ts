// Changes LevelDB's files while it is closed. They bypass `FileSystem`, as they do when LevelDB writes them.

import { open, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

export const fileStem = (number: number): string => String(number).padStart(6, '0')

/** Returns the name in CURRENT. */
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

/** Node.js' copyFile calls fchown, which a sandbox may forbid. */
export const copyWhole = async (from: string, to: string): Promise<void> => writeFile(to, await readFile(from))

/** Lets another LevelDB read a table. Windows allows links only to privileged users. */
export const lendTable = (from: string, to: string): Promise<void> => symlink(from, to).catch(() => copyWhole(from, to))
