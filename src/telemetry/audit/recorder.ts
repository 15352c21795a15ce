// Selects the events that the flags ask for, and formats their lines.

import { type Key, copyBytes, keyOf } from '../../base/index.ts'
import type { Caller, Random } from '../../env/index.ts'
import type { StoredChange, Steps } from '../../core/mvcc/index.ts'
import { keyText } from './key-text.ts'
import { LargeChanges } from './large-changes.ts'
import type { LineQueue } from './line-queue.ts'
import { type LineWriter, ascii } from './line-writer.ts'
import { touchesPrefix } from './line.ts'
import { OK, type AuditOutcome } from './outcome.ts'
import type { RefusalLogLimiter } from './refusals.ts'
import { type AuditKind, type AuditedArguments, auditedArgumentsOf } from './audited-arguments.ts'

export interface AuditFilter {
  readonly kinds: readonly string[]
  /** Prefixes of the audited keys; empty for all keys. */
  readonly prefixes: readonly Key[]
  readonly readPercent: number
}

/** A request and its caller. */
export interface AuditedRequest {
  readonly kind: AuditKind
  /** Encoded JSON fields for the method and the caller (caller-fields-cache.ts). */
  readonly head: Uint8Array
  /** The request; undefined if it could not be read. */
  readonly request: unknown
  /** Whether the caller has no valid login while authentication is on. */
  readonly isUnauthenticated?: boolean
  readonly caller?: Caller | undefined
  /** Whether the request is a put without a lease. */
  readonly isPlainPut?: boolean
  /** Whether the request is a Raft entry without a call on this member. It is logged only if it deleted keys. */
  readonly isFromLog?: boolean
}

export type Changes = readonly StoredChange[] | LargeChanges

/** The fields that all lines of one event have. */
interface AuditEvent {
  readonly head: Uint8Array
  readonly outcome: AuditOutcome
  readonly audited: AuditedArguments
  readonly before: number
  readonly revision: number
  readonly isRefusal: boolean
}

/** Bytes of deleted keys that one line lists. A longer list continues in further lines. */
const PART_BYTES = 64 * 1024
/** Bytes of keys that the line of a refused call lists. Further keys are only counted. */
const REFUSED_KEYS_BYTES = 16 * 1024
/** Longest time that logging one large revision waits for a slow output. It is bounded because compactions wait too. */
const WAIT_MS_MAX = 30_000
const BEFORE = ascii(',"revisionBefore":')
const REVISION = ascii(',"revision":')
const FIRST_OP = ascii(',"keys":[{"op":"')
const NEXT_OP = ascii('"},{"op":"')
const KEY = ascii('","key":"')
const OK_BEFORE = ascii(',"outcome":"ok","revisionBefore":')
const PUT_KEY = ascii(',"keys":[{"op":"put","key":"')

export const isDeletion = ({ kind }: StoredChange): boolean => kind === 'delete'

export class AuditRecorder {
  readonly #selection: AuditFilter
  readonly #kinds: ReadonlySet<string>
  readonly #wantsWrites: boolean
  readonly #random: Random
  readonly #lines: LineQueue
  readonly #refusals: RefusalLogLimiter

  constructor(selection: AuditFilter, random: Random, lines: LineQueue, refusals: RefusalLogLimiter) {
    this.#selection = selection
    this.#kinds = new Set(selection.kinds)
    this.#wantsWrites = this.#kinds.has('write')
    this.#random = random
    this.#lines = lines
    this.#refusals = refusals
  }

  /**
   * Logs a request and the `changes` that it made, if the flags select it. Without changes, the line gets the revision
   * `current`. The other arguments are not retained.
   */
  record(asked: AuditedRequest, outcome: AuditOutcome, response: unknown, current: number, changes: Changes): void {
    const { kind, head, request } = asked
    const isLarge = changes instanceof LargeChanges
    if (!this.#wants(kind, outcome)) return isLarge ? changes.release() : undefined
    const audited = auditedArgumentsOf(request, response)
    const made = isLarge ? changes.revision : changes[0]?.main
    const isUnauthenticated = asked.isUnauthenticated === true
    // Lines of refusals are rate-limited. A failed write that may still take effect is exempt, since this may be its
    // only line. An unauthenticated write cannot take effect.
    const isRefusal =
      outcome !== OK && made === undefined && (isUnauthenticated || !outcome.mayTakeEffect || kind === 'read')
    const before = made === undefined ? current : made - 1
    const event = { head, outcome, audited, before, revision: made ?? current, isRefusal }
    if (isLarge) {
      audited.keys = audited.keys.map(({ op, key, end }) => ({ op, key: copyBytes(key), end: copyBytes(end) }))
      this.#lines.unformattedBytes += PART_BYTES
      return void changes
        .run(this.#largeSteps(event, changes, asked.isFromLog === true))
        .catch((error: unknown) => this.#lines.lose(error))
        .finally(() => (this.#lines.unformattedBytes -= PART_BYTES))
    }
    if (kind !== 'auth' && !this.#isInPrefixes(audited, changes)) return
    if (isRefusal) this.#refusals.admit(isUnauthenticated, () => this.#write(event, changes))
    else this.#write(event, changes)
  }

  #write(event: AuditEvent, changes: readonly StoredChange[]): void {
    const deleted = changes.some(isDeletion) ? changes.filter(isDeletion) : undefined
    for (let part = 1, listed = 0; part === 1 || listed < (deleted?.length ?? 0); part++) {
      const line = this.#begin(event, part)
      if (deleted !== undefined) listed = writeDeleted(line, deleted.length, deleted, listed)
      this.#lines.end()
    }
  }

  /** Logs a large revision. A first pass counts its deletions, because every line states their total. */
  *#largeSteps(event: AuditEvent, changes: LargeChanges, isFromLog: boolean): Steps<void> {
    const lines = this.#lines
    let count = 0
    let isSelected = false as boolean
    yield* changes.read((slice) => {
      count += slice.filter(isDeletion).length
      isSelected ||= this.#isInPrefixes(event.audited, slice)
      return undefined
    })
    if (!isSelected || (isFromLog && count === 0)) return
    const untilMs = lines.nowMs + WAIT_MS_MAX
    const begin = (part: number): LineWriter => this.#begin(event, part)
    let part = 1
    let deleted: StoredChange[] = []
    /** Writes lines until the keys left in `deleted` total at most `restBytes`. */
    function* writeSteps(restBytes: number): Steps<void> {
      while (
        deleted.reduce((sum, { key }) => sum + key.length, deleted.length) > restBytes ||
        (count === 0 && part === 1)
      ) {
        yield* lines.roomSteps(untilMs)
        const line = begin(part++)
        if (count > 0) deleted = deleted.slice(writeDeleted(line, count, deleted, 0))
        lines.end()
        yield
      }
    }
    yield* changes.read((slice) => {
      deleted.push(...slice.filter(isDeletion))
      return writeSteps(PART_BYTES)
    })
    yield* writeSteps(0)
  }

  #begin({ head, outcome, audited, before, revision, isRefusal }: AuditEvent, part: number): LineWriter {
    const line = this.#lines.begin().bytes(head).bytes(outcome.fields)
    line.bytes(BEFORE).integer(before).bytes(REVISION).integer(revision).text(audited.fields)
    if (part === 1) writeKeys(line, audited, isRefusal ? REFUSED_KEYS_BYTES : Infinity)
    else line.text(',"part":').integer(part)
    return line
  }

  /** Fast path of `record` for a successful put without a lease. Its change has the key, so no request is needed. */
  recordPut(head: Uint8Array, { key, main }: StoredChange): void {
    const { prefixes } = this.#selection
    if (!this.#wantsWrites || (prefixes.length > 0 && !prefixes.some((prefix) => key.startsWith(prefix)))) return
    const line = this.#lines.begin().bytes(head).bytes(OK_BEFORE)
    line.integer(main - 1)
    line.bytes(REVISION).integer(main).bytes(PUT_KEY).text(keyText(key)).text('"}]')
    this.#lines.end()
  }

  #wants(kind: AuditKind, { isDenied }: AuditOutcome): boolean {
    if (isDenied && this.#kinds.has('denied')) return true
    if (!this.#kinds.has(kind)) return false
    const { readPercent } = this.#selection
    return kind !== 'read' || readPercent === 100 || this.#random.below(100) < readPercent
  }

  /** Reports whether a call touches the selected prefixes; also true for a call without keys. */
  #isInPrefixes({ keys }: AuditedArguments, changes: readonly StoredChange[]): boolean {
    if (this.#selection.prefixes.length === 0 || (keys.length === 0 && changes.length === 0)) return true
    return this.#selection.prefixes.some(
      (prefix) =>
        keys.some(({ key, end }) => touchesPrefix(keyOf(key), keyOf(end), prefix)) ||
        changes.some(({ key }) => key.startsWith(prefix)),
    )
  }
}

function writeKeys(line: LineWriter, { keys }: AuditedArguments, bytesMax: number): void {
  let i = 0
  for (const limit = line.length + bytesMax; i < keys.length && line.length < limit; i++) {
    const { op, key, end } = keys[i]!
    const start = i === 0 ? FIRST_OP : NEXT_OP
    line.bytes(start).text(op).bytes(KEY).key(key)
    if (end.length > 0) line.text('","end":"').key(end)
  }
  if (keys.length > 0) line.text('"}]')
  if (i < keys.length) line.text(',"keyCount":').integer(keys.length)
}

/** Writes one line's worth of deleted keys, from `first` on. Returns the position of the first key not written. */
function writeDeleted(line: LineWriter, count: number, deleted: readonly StoredChange[], first: number): number {
  const limit = line.text(',"deletedCount":').integer(count).length + PART_BYTES
  let i = first
  for (; i < deleted.length && line.length < limit; i++) {
    line.text(i === first ? ',"deleted":["' : '","').text(keyText(deleted[i]!.key))
  }
  line.text('"]')
  return i
}
