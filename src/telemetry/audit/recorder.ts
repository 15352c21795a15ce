// Selects the events that the flags ask for, and formats their lines.

import { type Key, copyBytes, keyOf } from '../../base/index.js'
import type { Caller, Random } from '../../env/index.js'
import type { StoredChange, Steps } from '../../core/mvcc/index.js'
import { keyText } from './key-text.js'
import { LargeChanges } from './large-changes.js'
import type { LineQueue } from './line-queue.js'
import { type LineWriter, ascii } from './line-writer.js'
import { touchesPrefix } from './line.js'
import { OK, type AuditOutcome } from './outcome.js'
import type { Refusals } from './refusals.js'
import { type AuditKind, type Subject, subjectOf } from './subject.js'

export interface Selection {
  readonly kinds: readonly string[]
  /** Prefixes of the audited keys; empty for all keys. */
  readonly prefixes: readonly Key[]
  readonly readPercent: number
}

/** A request and its caller. */
export interface AuditedRequest {
  readonly kind: AuditKind
  /** Fields from `call` to the caller. */
  readonly head: Uint8Array
  /** The request; undefined if it could not be read. */
  readonly request: unknown
  /** Whether the caller has no valid login while authentication is on. */
  readonly isUnauthenticated?: boolean
  readonly caller?: Caller | undefined
  /** Whether the request is a put without a lease. */
  readonly isPlainPut?: boolean
  /** Whether it is a log entry without a call, which gets a line only for its deletions. */
  readonly isFromLog?: boolean
}

export type Changes = readonly StoredChange[] | LargeChanges

/** The fields that all lines of one event have. */
interface AuditEvent {
  readonly head: Uint8Array
  readonly outcome: AuditOutcome
  readonly subject: Subject
  readonly before: number
  readonly revision: number
  readonly isRefusal: boolean
}

/** Size of the deleted keys of one line; more continue in further lines. */
const PART_BYTES = 64 * 1024
/** Size from which the line of a refusal lists no further keys. */
const REFUSED_KEYS_BYTES = 16 * 1024
/** Longest time for which the lines of one revision wait for their output; compactions wait meanwhile. */
const WAIT_MS_MAX = 30_000
const BEFORE = ascii(',"revisionBefore":')
const REVISION = ascii(',"revision":')
const FIRST_OP = ascii(',"keys":[{"op":"')
const NEXT_OP = ascii('"},{"op":"')
const KEY = ascii('","key":"')
const OK_BEFORE = ascii(',"outcome":"ok","revisionBefore":')
const PUT_KEY = ascii(',"keys":[{"op":"put","key":"')

export const isDeletion = ({ kind }: StoredChange): boolean => kind === 'delete'

export class Recorder {
  readonly #selection: Selection
  readonly #kinds: ReadonlySet<string>
  readonly #wantsWrites: boolean
  readonly #random: Random
  readonly #lines: LineQueue
  readonly #refusals: Refusals

  constructor(selection: Selection, random: Random, lines: LineQueue, refusals: Refusals) {
    this.#selection = selection
    this.#kinds = new Set(selection.kinds)
    this.#wantsWrites = this.#kinds.has('write')
    this.#random = random
    this.#lines = lines
    this.#refusals = refusals
  }

  /** `changes` are those of the request; without any, the line has the revision `current`. All else is borrowed. */
  record(asked: AuditedRequest, outcome: AuditOutcome, response: unknown, current: number, changes: Changes): void {
    const { kind, head, request } = asked
    const isLarge = changes instanceof LargeChanges
    if (!this.#wants(kind, outcome)) return isLarge ? changes.release() : undefined
    const subject = subjectOf(request, response)
    const made = isLarge ? changes.revision : changes[0]?.main
    const isUnauthenticated = asked.isUnauthenticated === true
    // A write that may take effect has no other line. An unauthenticated one cannot take effect.
    const isRefusal =
      outcome !== OK && made === undefined && (isUnauthenticated || !outcome.mayTakeEffect || kind === 'read')
    const before = made === undefined ? current : made - 1
    const event = { head, outcome, subject, before, revision: made ?? current, isRefusal }
    if (isLarge) {
      subject.keys = subject.keys.map(({ op, key, end }) => ({ op, key: copyBytes(key), end: copyBytes(end) }))
      this.#lines.unformattedBytes += PART_BYTES
      return void changes
        .run(this.#largeSteps(event, changes, asked.isFromLog === true))
        .catch((error: unknown) => this.#lines.lose(error))
        .finally(() => (this.#lines.unformattedBytes -= PART_BYTES))
    }
    if (kind !== 'auth' && !this.#isInPrefixes(subject, changes)) return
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

  /** Reads the changes twice, since every line has the number of all deletions. */
  *#largeSteps(event: AuditEvent, changes: LargeChanges, isFromLog: boolean): Steps<void> {
    const lines = this.#lines
    let count = 0
    let isSelected = false as boolean
    yield* changes.read((slice) => {
      count += slice.filter(isDeletion).length
      isSelected ||= this.#isInPrefixes(event.subject, slice)
      return undefined
    })
    if (!isSelected || (isFromLog && count === 0)) return
    const untilMs = lines.nowMs + WAIT_MS_MAX
    const begin = (part: number): LineWriter => this.#begin(event, part)
    let part = 1
    let deleted: StoredChange[] = []
    /** Writes lines until the keys that are left are smaller than `restBytes`. */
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

  #begin({ head, outcome, subject, before, revision, isRefusal }: AuditEvent, part: number): LineWriter {
    const line = this.#lines.begin().bytes(head).bytes(outcome.fields)
    line.bytes(BEFORE).integer(before).bytes(REVISION).integer(revision).text(subject.fields)
    if (part === 1) writeKeys(line, subject, isRefusal ? REFUSED_KEYS_BYTES : Infinity)
    else line.text(',"part":').integer(part)
    return line
  }

  /** Like `record` for a successful put without a lease, whose change tells all that its line needs. */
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
  #isInPrefixes({ keys }: Subject, changes: readonly StoredChange[]): boolean {
    if (this.#selection.prefixes.length === 0 || (keys.length === 0 && changes.length === 0)) return true
    return this.#selection.prefixes.some(
      (prefix) =>
        keys.some(({ key, end }) => touchesPrefix(keyOf(key), keyOf(end), prefix)) ||
        changes.some(({ key }) => key.startsWith(prefix)),
    )
  }
}

function writeKeys(line: LineWriter, { keys }: Subject, bytesMax: number): void {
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

/** Lists one part of the keys, and returns the position of the next. */
function writeDeleted(line: LineWriter, count: number, deleted: readonly StoredChange[], first: number): number {
  const limit = line.text(',"deletedCount":').integer(count).length + PART_BYTES
  let i = first
  for (; i < deleted.length && line.length < limit; i++) {
    line.text(i === first ? ',"deleted":["' : '","').text(keyText(deleted[i]!.key))
  }
  line.text('"]')
  return i
}
