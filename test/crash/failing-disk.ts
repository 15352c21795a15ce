// A disk that fails on demand under the real store and the real log of a server (failing-disk.c).
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import type { SeededRandom } from '#support/base.ts'
import { cleanEnvironment } from '../support/child.ts'
import { missing, repositoryRoot } from '../support/repository.ts'

const LOG = '/wal/'
/** Segments of the log and the next one, `.snap` files, and each kind of file of the store. */
const FILES = [LOG, '.tmp', '/snap/', '/store/', '.val', '.idx', '.ldb', 'MANIFEST', 'CURRENT']
const { EIO, ENOSPC, EROFS, EDQUOT } = constants.errno
const ERRORS = [EIO, ENOSPC, EROFS, EDQUOT]

export const missingCompiler = (): string | false => {
  if (process.platform !== 'linux') return 'needs Linux'
  return missing('cc')
}

export class FailingDisk {
  /** Environment for the server. */
  readonly env: Readonly<Record<string, string>>
  readonly #control: string
  #failures = 0

  constructor(directory: string) {
    const library = join(directory, 'failing-disk.so')
    const source = join(repositoryRoot, 'test/crash/failing-disk.c')
    execFileSync('cc', ['-shared', '-fPIC', '-O1', '-o', library, source, '-ldl'])
    this.#control = join(directory, 'failing')
    this.env = { ...cleanEnvironment(), LD_PRELOAD: library, FAILING_DISK: this.#control }
    this.heal()
  }

  /** Makes calls on some files fail from now on; the first time on those of the log, which ends the server for sure. */
  fail(random: SeededRandom): void {
    const file = this.#failures++ === 0 ? LOG : random.pick(FILES)
    this.failOn(file, random.pick(ERRORS))
  }

  /** Makes calls on the files whose path contains `part` fail from now on. */
  failOn(part: string, errno: number): void {
    writeFileSync(this.#control, `${part} ${errno}`)
  }

  heal(): void {
    writeFileSync(this.#control, '')
  }
}
