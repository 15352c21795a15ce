// Shows a simulated process files of the operator among its own, and reports each change of one. They are on no disk, so
// they take no space and no time, and a runbook finds the empty directories that a restore needs.

import { seededRandom } from '#support/base.ts'
import { foreignInArchive, foreignInMember, plant } from '#support/storage/foreign-files.ts'
import type { FileSystem } from '#src/env/index.ts'
import { SimFileSystem } from '../../support/sim-file-system.ts'
import { DATA_DIR } from './disks.ts'
import type { World } from './world.ts'

export function besideForeignFiles(world: World, fs: FileSystem, walDir: string): FileSystem {
  const directories = { memberDir: `${DATA_DIR}/member`, snapDir: `${DATA_DIR}/member/snap`, walDir }
  // A member makes a directory of this name too: see log-move-crash.test.ts.
  const paths = foreignInMember(directories).filter((path) => !path.includes('/moving/'))
  return overlay(world, fs, [DATA_DIR, ...Object.values(directories)], paths)
}

export const archiveBesideForeignFiles = (world: World, fs: FileSystem, directory: string): FileSystem =>
  overlay(world, fs, [directory], foreignInArchive(directory))

/** `shared` are the directories that hold files of both. */
function overlay(world: World, fs: FileSystem, shared: readonly string[], paths: readonly string[]): FileSystem {
  const foreign = new SimFileSystem({ random: seededRandom(1) })
  const planted = plant(foreign, paths)
  const withParents = new Set(
    paths.flatMap((path) => path.split('/').map((_, i, all) => all.slice(0, i + 1).join('/'))),
  )
  const isForeign = (path: string): boolean =>
    withParents.has(path) && !shared.some((directory) => `${directory}/`.startsWith(`${path}/`))
  const read = <T>(path: string, work: (fs: FileSystem) => Promise<T>): Promise<T> =>
    isForeign(path) ? planted.then(() => work(foreign)) : work(fs)
  const changing = (...changed: string[]): FileSystem => {
    for (const path of changed) if (withParents.has(path)) world.violate('foreign file', `${path} is changed`)
    return fs
  }
  return {
    ...fs,
    list: async (path) => {
      const names = await read(path, (fs) => fs.list(path))
      if (!shared.includes(path)) return names
      const others = await planted.then(() => foreign.list(path))
      return [...names, ...others.filter((name) => isForeign(`${path}/${name}`))].sort()
    },
    exists: (path) => read(path, (fs) => fs.exists(path)),
    readFile: (path) => read(path, (fs) => fs.readFile(path)),
    syncDirectory: (path) => read(path, (fs) => fs.syncDirectory(path)),
    open: (path, how) => (how === 'read' ? read(path, (fs) => fs.open(path, how)) : changing(path).open(path, how)),
    lock: (path) => changing(path).lock(path),
    rename: (from, to) => changing(from, to).rename(from, to),
    remove: (path) => changing(path).remove(path),
    removeTree: (path) => changing(path).removeTree(path),
    copy: (from, to) => changing(to).copy(from, to),
  }
}
