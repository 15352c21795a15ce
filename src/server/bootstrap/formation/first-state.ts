// The newest state of an archive, with which a new cluster begins (--quorate-restore-from).
//
// Each founder saves it as a file before it agrees to begin, so that nothing can be missing later, and tells the others
// what the file contains: they only begin with the same. A member that finds a cluster never reads the archive.

import { SERVER_VERSION, type ServerConfig } from '../../../config/index.js'
import type { BackendFolders, Journal } from '../../../env/index.js'
import type { FirstStart } from '../../../member/index.js'
import { restoreMember } from '../../../migration/index.js'
import type { ServerEnvironment } from '../../environment.js'
import { UNREAD } from './beginning.js'

export const FIRST_STATE_FILE = 'first-state.db'
/** Between two looks at an archive that may still grow, and after a failed one. */
const LOOK_EVERY_MS = 10_000
const PROGRESS_MS = 5_000
const DIGEST_BYTES = 32

export interface FirstStateParts {
  readonly journal: Journal
  readonly stores: BackendFolders
  readonly onProgress: () => void
}

export class FirstState {
  readonly #config: ServerConfig
  readonly #env: ServerEnvironment
  readonly #parts: FirstStateParts
  readonly #path: string
  /** Files of the archive when the state was read. */
  #content: string | undefined
  #state = UNREAD
  #lookedMs = 0
  #hasFailed = false

  constructor(config: ServerConfig, env: ServerEnvironment, parts: FirstStateParts) {
    this.#config = config
    this.#env = env
    this.#parts = parts
    this.#path = `${config.memberDir}/${FIRST_STATE_FILE}`
  }

  /** Describes the state that was read; `UNREAD` also when the archive has changed since. */
  async look(): Promise<string> {
    const { clock } = this.#env
    if (this.#state === UNREAD || clock.monotonicMs() - this.#lookedMs < LOOK_EVERY_MS) return this.#state
    this.#lookedMs = clock.monotonicMs()
    // An archive that is out of reach has not changed.
    const content = await this.#contentOf().catch(() => this.#content)
    if (content !== this.#content) this.#state = UNREAD
    return this.#state
  }

  /** Saves the newest state beside the member's data. After a failure, `task` waits, and the promise resolves later. */
  async read(task: string): Promise<void> {
    const { clock } = this.#env
    const { journal, onProgress } = this.#parts
    if (!this.#hasFailed) journal.waits(task, `reading ${this.#config.restoreFrom}`)
    // The archive has time limits of its own.
    const progress = clock.every(PROGRESS_MS, onProgress)
    try {
      await this.#read()
      this.#hasFailed = false
      journal.waits(task, undefined)
    } catch (error) {
      this.#hasFailed = true
      const why = error instanceof Error ? error.message : String(error)
      journal.waits(task, `the archive cannot be read: ${why}`)
      await new Promise<void>((resolve) => clock.after(LOOK_EVERY_MS, resolve))
    } finally {
      progress.cancel()
    }
    this.#lookedMs = clock.monotonicMs()
  }

  async #read(): Promise<void> {
    const { fs } = this.#env
    const { journal } = this.#parts
    const from = this.#config.restoreFrom
    const content = await this.#contentOf()
    if (content === '') {
      await this.forget()
      journal.did('the archive is empty: a new cluster begins without data', { from })
      this.#state = ''
    } else {
      const archives = await this.#env.archives!()
      const revision = await archives.saveNewest(from, this.#config.encryptionKeys, this.#path, this.#env)
      const file = await fs.open(this.#path, 'read')
      try {
        const digest = await file.read((await file.sizeBytes()) - DIGEST_BYTES, DIGEST_BYTES)
        this.#state = `revision ${revision} of an archive, SHA-256 ${Buffer.from(digest).toString('hex')}`
      } finally {
        await file.close()
      }
      journal.did('read the newest state of the archive', { from, revision })
    }
    this.#content = content
  }

  async #contentOf(): Promise<string> {
    return (await this.#env.archives!()).contentOf(this.#config.restoreFrom)
  }

  /** Makes the data of a founder. Until it resolves, the member has none. */
  async restore(start: FirstStart & { readonly kind: 'new' }): Promise<void> {
    if (this.#state === '') return
    const { journal, onProgress } = this.#parts
    await restoreMember(this.#path, start, this.#config, {
      ...this.#env,
      folders: this.#parts.stores,
      learnersMax: this.#config.maxLearners,
      serverVersion: SERVER_VERSION,
      onProgress,
    })
    journal.did('restored the newest state of the archive', { from: this.#config.restoreFrom, state: this.#state })
  }

  /** Removes the file, which only a member without data needs. */
  async forget(): Promise<void> {
    this.#state = UNREAD
    for (const path of [this.#path, `${this.#path}.part`]) await this.#env.fs.remove(path)
  }
}
