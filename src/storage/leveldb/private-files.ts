// Makes LevelDB's files inaccessible to other users. LevelDB creates them in its own threads, with a mode that only the
// umask restricts. Changing the umask would affect the whole process, including its log files and the host of an
// embedded member. So each file's mode is set afterwards; until then the directory's mode, 0700, protects it.

import { type FSWatcher, watch } from 'node:fs'
import { chmod, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { modeWithoutOthers } from '../../env/index.ts'

/** Recognises LevelDB's files, and those that a repair adds (store-check.ts). */
export const isLevelFile = (name: string): boolean =>
  /^(?:CURRENT(?:\.new)?|LOCK|LOG(?:\.old)?|MANIFEST-\d{6,}|\d{6,}\.(?:log(?:\.broken)?|ldb|sst|dbtmp))$/.test(name)

/** Restricts file modes and ignores all errors: files may vanish, and some volumes have no modes or another owner. */
export class PrivateFiles {
  readonly #directory: string
  #isWanted = false
  #watcher: FSWatcher | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Restricts the modes of the existing files, and from now on that of each new one. */
  async open(): Promise<void> {
    // If root runs a command in another user's directory, leave the modes alone. That user's server must be able to
    // read the new files, even if the command is interrupted.
    const isGuest = process.getuid?.() === 0 && (await stat(this.#directory).catch(ignore))?.uid !== 0
    this.#isWanted = process.platform !== 'win32' && !isGuest
    if (!this.#isWanted) return
    try {
      this.#watcher = watch(this.#directory, { persistent: false }, (event, name) => {
        if (event === 'rename' && name !== null) void this.#closeFile(name)
      }).on('error', ignore)
    } catch {
      // The system's limit of file watches is reached. New files get their mode at the next `closeToOthers`.
    }
    await this.closeToOthers()
  }

  async closeToOthers(): Promise<void> {
    if (!this.#isWanted) return
    for (const name of (await readdir(this.#directory).catch(ignore)) ?? []) await this.#closeFile(name)
  }

  /** Stops watching, and restricts the modes a last time. Call it after LevelDB is closed. */
  async close(): Promise<void> {
    this.#watcher?.close()
    await this.closeToOthers()
  }

  async #closeFile(name: string): Promise<void> {
    if (!isLevelFile(name)) return
    const path = join(this.#directory, name)
    const found = await lstat(path).catch(ignore)
    // Skip symbolic links: they lead to the tables of a store that must not be changed (level-copy.ts).
    const mode = found?.isFile() === true ? modeWithoutOthers(found.mode) : undefined
    if (mode !== undefined) await chmod(path, mode).catch(ignore)
  }
}

const ignore = (): undefined => undefined
