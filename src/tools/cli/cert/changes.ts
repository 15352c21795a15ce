// Writes the files of one run together. New files are created exclusively, so none is overwritten. A replacement goes
// to PATH.new, and is renamed once all are on the disk, in the order in which they were added. A failure before that
// removes everything that was made.

import { closeSync, existsSync, fchmodSync, fsyncSync, lstatSync, mkdirSync, openSync, readdirSync } from 'node:fs'
import { renameSync, rmSync, rmdirSync, statSync, unlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { errorCode } from '../../../base/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { fileError } from '../common/file-error.ts'
import { CommandFailed } from '../common/run.ts'
import { certificatesText } from './authority.ts'
import type { CertKeyPair } from './directory.ts'

type Action = 'create' | 'replace'

interface File {
  readonly action: Action
  readonly path: string
  readonly text: string
  readonly mode: number
}

export class PendingFileChanges {
  /** Directories to create: their permission bits, by path. */
  readonly #directories = new Map<string, number>()
  readonly #files: File[] = []
  readonly #removed: string[] = []

  /** Creates a directory unless it exists. Its parent must exist, or have been added before. */
  directory(path: string, mode: number): void {
    this.#directories.set(path, mode)
  }

  /** Adds a file that holds no secret. */
  file(action: Action, path: string, text: string): void {
    this.#files.push({ action, path, text, mode: 0o644 })
  }

  certificate(action: Action, pair: CertKeyPair): void {
    this.file(action, `${pair.stem}.crt`, certificatesText(pair))
  }

  /** Adds a key and its certificate. A replaced key keeps its mode, which may let a container's user read it. */
  pair(action: Action, pair: CertKeyPair): void {
    const [path, text] = [`${pair.stem}.key`, pair.key.export({ type: 'pkcs8', format: 'pem' }).toString()]
    this.#files.push({ action, path, text, mode: action === 'create' ? 0o600 : statSync(path).mode & 0o777 })
    this.certificate(action, pair)
  }

  /** Schedules the removal of a certificate and its key, after all writes. Their directory goes too if it is empty. */
  remove({ stem }: CertKeyPair): void {
    this.#removed.push(stem)
  }

  /** @throws CommandFailed with the path that could not be written */
  async write(): Promise<void> {
    const directories = [...this.#directories]
      .map(([path, mode]) => ({ path, mode }))
      .filter(({ path }) => !existsSync(path))
    const undo: (() => void)[] = []
    let current = ''
    try {
      for (const { path, mode } of directories) {
        mkdirSync((current = path), { mode })
        undo.push(() => rmdirSync(path))
      }
      for (const { action, path, text, mode } of this.#files) {
        const written = (current = action === 'create' ? path : `${path}.new`)
        const fd = openSync(written, 'wx', mode)
        undo.push(() => rmSync(written))
        fill(fd, text, mode)
      }
    } catch (error) {
      for (const step of undo.reverse()) step()
      if (errorCode(error) !== 'EEXIST') throw fileError(error, current)
      throw new CommandFailed(`${current} is in the way, perhaps from an interrupted run. Remove it, and try again`)
    }
    for (const { action, path } of this.#files) if (action === 'replace') renameSync(`${path}.new`, path)
    const parents = new Set([...directories, ...this.#files].map(({ path }) => dirname(path)))
    for (const path of parents) await nodeFileSystem().syncDirectory(path)
    for (const stem of this.#removed) removePair(stem)
  }
}

function removePair(stem: string): void {
  const directory = dirname(stem)
  // A symbolic link points to the operator's own copy of the files. Remove only the link.
  if (lstatSync(directory).isSymbolicLink()) return unlinkSync(directory)
  for (const path of [`${stem}.crt`, `${stem}.key`]) rmSync(path)
  if (readdirSync(directory).length === 0) rmdirSync(directory)
}

function fill(fd: number, text: string, mode: number): void {
  try {
    // Whatever the umask, a copy of a certificate must be readable by the member's user.
    fchmodSync(fd, mode)
    writeFileSync(fd, text)
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}
