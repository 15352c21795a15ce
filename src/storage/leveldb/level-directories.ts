// Manages a member's two store directories on disk: the one in use, and the one into which a snapshot is received.

import {
  type Backend,
  type BackendDirectories,
  type FileSystem,
  STORE_DIRECTORIES,
  type StoreDirectory,
} from '../../env/index.ts'

/** `open` opens the store in an existing directory. `memberDirectory` must exist. */
export const levelDirectories = (
  fs: FileSystem,
  memberDirectory: string,
  open: (path: string) => Promise<Backend>,
): BackendDirectories => {
  const pathOf = (directory: StoreDirectory): string => `${memberDirectory}/${directory}`
  return {
    list: async () => {
      const names = await fs.list(memberDirectory)
      return STORE_DIRECTORIES.filter((directory) => names.includes(directory))
    },
    open: async (directory) => {
      await fs.makeDirectory(pathOf(directory))
      return open(pathOf(directory))
    },
    sync: (directory) => fs.syncDirectory(pathOf(directory)),
    setAside: async (directory) => {
      const kept = `${pathOf(directory)}.broken`
      await fs.removeTree(kept)
      await fs.rename(pathOf(directory), kept)
      await fs.syncDirectory(memberDirectory)
    },
    remove: async (directory) => {
      await fs.removeTree(pathOf(directory))
      await fs.syncDirectory(memberDirectory)
    },
  }
}
