// Closes LevelDB's files to other users. LevelDB creates them in threads of its own with the mode that the umask
// leaves, and the umask belongs to the whole process: to its log files, and to the host of an embedded member. So each
// file gets its mode afterwards. Until then the mode of the directory, 0700, protects it.

import { type FSWatcher, watch } from 'node:fs'
import { chmod, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { closedMode } from '../../env/index.js'

/** Recognises LevelDB's files, and those that a repair adds (store-check.ts). */
export const isLevelFile = (name: string): boolean =>
  /^(?:CURRENT(?:\.new)?|LOCK|LOG(?:\.old)?|MANIFEST-\d{6,}|\d{6,}\.(?:log(?:\.broken)?|ldb|sst|dbtmp))$/.test(name)

/** No method fails: files vanish meanwhile, and some volumes have no modes or belong to another user. */
export class PrivateFiles {
  readonly #directory: string
  #isWanted = false
  #watcher: FSWatcher | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Closes the existing files, and from now on each new one. */
  async open(): Promise<void> {
    // Another user's server must be able to read what a command of root leaves, also one that is interrupted.
    const isGuest = process.getuid?.() === 0 && (await stat(this.#directory).catch(ignore))?.uid !== 0
    this.#isWanted = process.platform !== 'win32' && !isGuest
    if (!this.#isWanted) return
    try {
      this.#watcher = watch(this.#directory, { persistent: false }, (event, name) => {
        if (event === 'rename' && name !== null) void this.#closeFile(name)
      }).on('error', ignore)
    } catch {
      // The system has no watch left. New files then wait for the next call of `closeToOthers`.
    }
    await this.closeToOthers()
  }

  async closeToOthers(): Promise<void> {
    if (!this.#isWanted) return
    for (const name of (await readdir(this.#directory).catch(ignore)) ?? []) await this.#closeFile(name)
  }

  /** Call it once LevelDB is closed. */
  async close(): Promise<void> {
    this.#watcher?.close()
    await this.closeToOthers()
  }

  async #closeFile(name: string): Promise<void> {
    if (!isLevelFile(name)) return
    const path = join(this.#directory, name)
    const found = await lstat(path).catch(ignore)
    // A link leads to a store that is only read (level-copy.ts).
    const mode = found?.isFile() === true ? closedMode(found.mode) : undefined
    if (mode !== undefined) await chmod(path, mode).catch(ignore)
  }
}

const ignore = (): undefined => undefined
