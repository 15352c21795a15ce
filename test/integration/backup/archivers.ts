// Runs up to two `quorate backup run` processes on one archive, started and killed on demand.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SeededRandom } from '#support/base.ts'
import { FOREIGN_CONTENT, foreignInArchive } from '#support/storage/foreign-files.ts'
import type { Child } from '../../support/child.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

export const PROGRAM = join(repositoryRoot, 'bin/quorate.js')

export interface ArchiversOptions {
  /** Location of the archive; default: `directory`. */
  readonly place?: string
  readonly env?: Record<string, string>
}

export class Archivers {
  readonly directory: string
  readonly #options: ArchiversOptions
  readonly #workbench: Workbench
  readonly #endpoints: string
  readonly #random: SeededRandom
  readonly #flags: readonly string[]
  readonly #running: Child[] = []
  /** Output of processes that have ended. */
  #log = ''
  /** Files of the operator, which are in the directory while an archiver runs. */
  #foreign: string[] = []

  constructor(
    workbench: Workbench,
    endpoints: string,
    random: SeededRandom,
    flags: readonly string[] = [],
    options: ArchiversOptions = {},
  ) {
    this.#options = options
    this.#workbench = workbench
    this.#endpoints = endpoints
    this.#random = random
    this.#flags = flags
    this.directory = join(workbench.directory(), 'archive')
  }

  get count(): number {
    return this.#running.length
  }

  get log(): string {
    return this.#log + this.#running.map(({ stderr }) => stderr).join('')
  }

  /** Starts an archiver without waiting for it. `program` may be that of another build. */
  start(program = PROGRAM): Child {
    const { place = this.directory, env } = this.#options
    if (place === this.directory && this.#foreign.length === 0) {
      mkdirSync(place, { recursive: true, mode: 0o700 })
      this.#foreign = foreignInArchive(place)
      for (const path of this.#foreign) writeFileSync(path, FOREIGN_CONTENT)
    }
    const flags = ['--full-every=3s', '--sync-interval=20ms', '--lease-interval=500ms', ...this.#flags]
    const args = ['backup', 'run', '--endpoints', this.#endpoints, '--to', place, ...flags]
    const child = this.#workbench.spawn(process.execPath, [program, ...args], env === undefined ? {} : { env })
    this.#running.push(child)
    return child
  }

  /** Resolves once an archiver follows the cluster. */
  async following(child: Child): Promise<void> {
    await waitFor('an archiver', () => child.stderr.includes('backup: following') || !child.running, {
      detail: () => child.stderr,
    })
    if (!child.running) throw new Error(`the archiver ended: ${child.stderr}`)
  }

  /** Sends SIGKILL to one of them. */
  async kill(): Promise<void> {
    const [child] = this.#running.splice(this.#random.below(this.#running.length), 1)
    if (child === undefined) return
    await child.kill()
    this.#log += child.stderr
    if (this.count === 0) this.#checkForeign()
  }

  async stop(): Promise<void> {
    for (const child of this.#running.splice(0)) {
      await child.terminate()
      this.#log += child.stderr
    }
    this.#checkForeign()
  }

  #checkForeign(): void {
    for (const path of this.#foreign.splice(0)) {
      assert.deepEqual(readFileSync(path), FOREIGN_CONTENT)
      rmSync(path)
    }
  }
}
