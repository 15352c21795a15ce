// The two places for a member's store, as folders side by side.

import { type Backend, type BackendFolders, type FileSystem, STORE_FOLDERS, type StoreFolder } from '../../env/index.js'

/** `open` opens the store in an existing folder. `memberDirectory` must exist. */
export const levelFolders = (
  fs: FileSystem,
  memberDirectory: string,
  open: (path: string) => Promise<Backend>,
): BackendFolders => {
  const pathOf = (folder: StoreFolder): string => `${memberDirectory}/${folder}`
  return {
    list: async () => {
      const names = await fs.list(memberDirectory)
      return STORE_FOLDERS.filter((folder) => names.includes(folder))
    },
    open: async (folder) => {
      await fs.makeDirectory(pathOf(folder))
      return open(pathOf(folder))
    },
    sync: (folder) => fs.syncDirectory(pathOf(folder)),
    setAside: async (folder) => {
      const kept = `${pathOf(folder)}.broken`
      await fs.removeTree(kept)
      await fs.rename(pathOf(folder), kept)
      await fs.syncDirectory(memberDirectory)
    },
    remove: async (folder) => {
      await fs.removeTree(pathOf(folder))
      await fs.syncDirectory(memberDirectory)
    },
  }
}
