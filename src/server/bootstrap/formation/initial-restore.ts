// Restores a new cluster from a backup archive (--quorate-restore-from).
//
// Each initial member saves the archive's state to a local file before it agrees to bootstrap, so that nothing can be
// missing later. It tells the others the file's revision and hash, and they bootstrap only if all have the same. A
// member that finds a running cluster never reads the archive.
//
// A point-in-time restore can have an ID (--quorate-restore-id), so that it is carried out only once. The ID is
// recorded in the archive, because the members will have lost their disks by the next restore. A member tracks that
// with an empty file:
//
//   order.restoring.ID   the member was restored under that ID, and records it once the cluster has a leader
//   order.restore.ID     the archive has the record
//
// A member with neither file records nothing: an operator may set the flags first, and delete the data afterwards.

import { formatMs, errorText } from '../../../base/index.ts'
import { SERVER_VERSION, type ServerConfig } from '../../config/index.ts'
import { type BackendDirectories, type EventHistory, sleep } from '../../../env/index.ts'
import type { FirstStart } from '../../../member/index.ts'
import { FIRST_STATE_FILE, withSource, writeTextAtomically } from '../../../storage/index.ts'
import { restoreMember } from '../../import/index.ts'
import type { ServerEnvironment } from '../../environment.ts'
import { ARCHIVE_UNREAD } from './decide.ts'

/** Pause between two checks of an archive that may still grow, and after a failed one. */
const CHECK_EVERY_MS = 10_000
const PROGRESS_MS = 5_000
/** Time for which the archive's files must not change. It detects an archive that is still being copied. */
const STILL_MS = 2_000
/** An archive younger than this may change while it is read: its archiver still runs. */
const LIVE_AGE_MS = 30_000
const DIGEST_BYTES = 32
const UNRECORDED_ORDER = 'order.restoring.'
const RECORDED_ORDER = 'order.restore.'

/** The archive is readable, but must not be restored as it is. */
class ArchiveRefused extends Error {
  override readonly name = 'ArchiveRefused'
}

export interface InitialRestoreParts {
  readonly eventHistory: EventHistory
  readonly stores: BackendDirectories
  readonly onProgress: () => void
}

export class InitialRestore {
  readonly #config: ServerConfig
  readonly #env: ServerEnvironment
  readonly #parts: InitialRestoreParts
  readonly #path: string
  /** Fingerprint of the archive's files at the time of the last read, to detect later changes. */
  #content: string | undefined
  #state = ARCHIVE_UNREAD
  #checkedMs = 0
  #hasFailed = false

  constructor(config: ServerConfig, env: ServerEnvironment, parts: InitialRestoreParts) {
    this.#config = config
    this.#env = env
    this.#parts = parts
    this.#path = `${config.memberDir}/${FIRST_STATE_FILE}`
  }

  /**
   * Describes the saved state, for comparison between members. `ARCHIVE_UNREAD` if there is none, or the archive has
   * changed.
   */
  async describe(): Promise<string> {
    const { clock } = this.#env
    if (this.#state === ARCHIVE_UNREAD || clock.monotonicMs() - this.#checkedMs < CHECK_EVERY_MS) return this.#state
    this.#checkedMs = clock.monotonicMs()
    // If the archive cannot be read now, assume that it has not changed.
    const content = await this.#contentOf().catch(() => this.#content)
    if (content !== this.#content) this.#state = ARCHIVE_UNREAD
    return this.#state
  }

  /**
   * Saves the archive's state to a file in the member's directory. On failure, it reports `task` as waiting, pauses,
   * and resolves, so that the caller can try again.
   */
  async read(task: string): Promise<void> {
    const { clock, signal } = this.#env
    const { eventHistory, onProgress } = this.#parts
    if (!this.#hasFailed) eventHistory.waits(task, `reading ${this.#config.restoreFrom}`)
    // Keep reporting progress, however long the read takes: requests to the archive have their own time limits.
    const progress = clock.every(PROGRESS_MS, onProgress)
    try {
      await this.#read()
      this.#hasFailed = false
      eventHistory.waits(task, undefined)
    } catch (error) {
      signal?.throwIfAborted()
      this.#hasFailed = true
      const why = errorText(error)
      eventHistory.waits(task, error instanceof ArchiveRefused ? why : `the archive cannot be read: ${why}`)
      await sleep(clock, CHECK_EVERY_MS, signal)
    } finally {
      progress.cancel()
    }
    this.#checkedMs = clock.monotonicMs()
  }

  async #read(): Promise<void> {
    const { clock } = this.#env
    const { eventHistory } = this.#parts
    const { restoreFrom: from, restoreToTimeMs } = this.#config
    if (this.#config.isRestoreTimeEmpty) {
      throw new ArchiveRefused('--quorate-restore-to-time is empty; give it a time, or remove it for the newest state')
    }
    await this.#checkOrder()
    const content = await this.#contentOf()
    const stillUntilMs = clock.monotonicMs() + STILL_MS
    if (content === '') {
      if (restoreToTimeMs !== undefined)
        throw new ArchiveRefused(`${from} is empty, so it has no state of ${timeText(restoreToTimeMs)}`)
      await this.#mustStay(content, stillUntilMs)
      await this.forget()
      eventHistory.did('the archive is empty: a new cluster begins without data', { from })
      this.#state = ''
    } else {
      const archives = await this.#env.archives!()
      // Take the time now: reading the archive may take minutes, which must not count towards its age.
      const nowMs = clock.wallMs()
      let endMs = nowMs
      const revision = await archives.saveState(this.#config, this.#path, this.#env, (timeMs) => {
        endMs = timeMs
        this.#checkAge(endMs, nowMs)
      })
      if (typeof revision !== 'number') throw new ArchiveRefused(revision.refusal)
      const ageMs = Math.max(0, nowMs - endMs)
      if (ageMs > LIVE_AGE_MS) await this.#mustStay(content, stillUntilMs)
      this.#state = `revision ${revision} of an archive, SHA-256 ${await this.#digest()}`
      const age = formatMs(Math.round(ageMs / 1000) * 1000)
      const fields = { from, revision, 'complete-until': timeText(endMs), age }
      if (restoreToTimeMs === undefined) eventHistory.did('read the newest state of the archive', fields)
      else eventHistory.did('read an earlier state of the archive', { ...fields, time: timeText(restoreToTimeMs) })
    }
    this.#content = content
  }

  async #checkOrder(): Promise<void> {
    const from = this.#config.restoreFrom
    const id = this.#config.flags['quorate-restore-id']
    if (id === '' || !(await (await this.#env.archives!()).hasOrder(from, id))) return
    throw new ArchiveRefused(
      `a cluster was already restored from ${from} with --quorate-restore-id=${id}; remove --quorate-restore-to-time and the ID to restore the newest state, or give a new ID to go back to that time again`,
    )
  }

  /**
   * Enforces --quorate-restore-max-age. The archive of an idle cluster passes too, because its archiver confirms every
   * 10 s that nothing is missing.
   */
  #checkAge(endMs: number, nowMs: number): void {
    const { restoreFrom, flags } = this.#config
    const restoreMaxAgeMs = flags['quorate-restore-max-age']
    if (restoreMaxAgeMs === 0 || nowMs - endMs <= restoreMaxAgeMs) return
    throw new ArchiveRefused(
      `${restoreFrom} ends at ${timeText(endMs)}, longer ago than --quorate-restore-max-age=${formatMs(restoreMaxAgeMs)}; name a newer archive, or raise the limit`,
    )
  }

  async #mustStay(content: string, untilMs: number): Promise<void> {
    const { clock, signal } = this.#env
    await sleep(clock, Math.max(0, untilMs - clock.monotonicMs()), signal)
    if ((await this.#contentOf()) === content) return
    throw new ArchiveRefused(`${this.#config.restoreFrom}: a copy is in progress: the files are changing`)
  }

  async #digest(): Promise<string> {
    const digest = await withSource(this.#env.fs, this.#path, (file) =>
      file.read(file.sizeBytes - DIGEST_BYTES, DIGEST_BYTES),
    )
    return Buffer.from(digest).toString('hex')
  }

  async #contentOf(): Promise<string> {
    return (await this.#env.archives!()).contentOf(this.#config.restoreFrom)
  }

  /**
   * Creates the store and the log of an initial member from the saved state. If that is interrupted before the log
   * exists, the member still counts as empty.
   */
  async restore(start: FirstStart & { readonly kind: 'new' }): Promise<void> {
    if (this.#state === '') return
    const { eventHistory, onProgress } = this.#parts
    const { clock, fs, logger } = this.#env
    const { memberDir, flags } = this.#config
    const restoreId = flags['quorate-restore-id']
    if (restoreId !== '') await writeTextAtomically(fs, memberDir, UNRECORDED_ORDER + restoreId, '')
    await restoreMember(this.#path, start, this.#config, {
      clock,
      fs,
      logger,
      directories: this.#parts.stores,
      learnersMax: this.#config.flags['max-learners'],
      serverVersion: SERVER_VERSION,
      onProgress,
    })
    const which = this.#config.restoreToTimeMs === undefined ? 'the newest' : 'an earlier'
    eventHistory.did(`restored ${which} state of the archive`, { from: this.#config.restoreFrom, state: this.#state })
  }

  /** Records in the archive that --quorate-restore-id has been used. Call it once there is a leader. Never rejects. */
  async recordOrder(): Promise<void> {
    const { fs, logger } = this.#env
    const { memberDir, restoreFrom: from, flags } = this.#config
    const id = flags['quorate-restore-id']
    const unrecorded = `${memberDir}/${UNRECORDED_ORDER}${id}`
    try {
      if (id === '' || !(await fs.exists(unrecorded))) return
      await (await this.#env.archives!()).recordOrder(from, id)
      // The rename needs no sync: if a crash undoes it, the member just records the ID again.
      await fs.rename(unrecorded, `${memberDir}/${RECORDED_ORDER}${id}`)
      this.#parts.eventHistory.did('recorded the restore in the archive', { from, id })
    } catch (error) {
      logger.warn('failed to record the restore in the archive; the next start tries again', {
        from,
        id,
        error,
        event: 'setting',
      })
    }
  }

  /** Deletes the local copy of the archive's state, which is not needed once the member has data. */
  async forget(): Promise<void> {
    this.#state = ARCHIVE_UNREAD
    for (const path of [this.#path, `${this.#path}.part`]) await this.#env.fs.remove(path)
  }
}

const timeText = (timeMs: number): string => new Date(timeMs).toISOString()
