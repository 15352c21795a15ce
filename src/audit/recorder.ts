// Selects the events that the flags ask for, and formats their lines.

import { type Key, escapeKey, keyOf } from '../base/index.js'
import type { Random } from '../env/index.js'
import type { Change } from '../mvcc/index.js'
import type { LineQueue } from './line-queue.js'
import { type LineWriter, ascii } from './line-writer.js'
import { touchesPrefix } from './line.js'
import type { Outcome } from './outcome.js'
import { type Kind, type Subject, subjectOf } from './subject.js'

export interface Selection {
  readonly kinds: readonly string[]
  /** Empty for all keys. */
  readonly prefixes: readonly Key[]
  readonly readPercent: number
}

/** A request and its caller. */
export interface Asked {
  readonly kind: Kind
  /** Fields from `call` to the caller. */
  readonly head: Uint8Array
  /** Undefined if it could not be read. */
  readonly request: unknown
  /** True for a put without a lease. */
  readonly isPlainPut?: boolean
}

/** Size of the deleted keys of one line; more continue in further lines. */
const PART_BYTES = 64 * 1024
const BEFORE = ascii(',"revisionBefore":')
const REVISION = ascii(',"revision":')
const FIRST_OP = ascii(',"keys":[{"op":"')
const NEXT_OP = ascii('"},{"op":"')
const KEY = ascii('","key":"')
const OK_BEFORE = ascii(',"outcome":"ok","revisionBefore":')
const PUT_KEY = ascii(',"keys":[{"op":"put","key":"')

export const isDeletion = ({ kind }: Change): boolean => kind === 'delete'

export class Recorder {
  readonly #selection: Selection
  readonly #kinds: ReadonlySet<string>
  readonly #wantsWrites: boolean
  readonly #random: Random
  readonly #lines: LineQueue

  constructor(selection: Selection, random: Random, lines: LineQueue) {
    this.#selection = selection
    this.#kinds = new Set(selection.kinds)
    this.#wantsWrites = this.#kinds.has('write')
    this.#random = random
    this.#lines = lines
  }

  /** `revision` is that after the request; `changes` are those that made it. All arguments are borrowed. */
  record(
    { kind, head, request }: Asked,
    outcome: Outcome,
    response: unknown,
    revision: number,
    changes: readonly Change[],
  ): void {
    if (!this.#wants(kind, outcome)) return
    const subject = subjectOf(request, response)
    if (this.#selection.prefixes.length > 0 && kind !== 'auth' && !this.#isInPrefixes(subject, changes)) return
    const before = changes.length > 0 ? revision - 1 : revision
    const deleted = changes.some(isDeletion) ? changes.filter(isDeletion) : undefined
    for (let part = 1, listed = 0; part === 1 || listed < (deleted?.length ?? 0); part++) {
      const line = this.#lines.begin().bytes(head).bytes(outcome.fields)
      line.bytes(BEFORE).integer(before).bytes(REVISION).integer(revision).text(subject.fields)
      if (part === 1) writeKeys(line, subject)
      else line.text(',"part":').integer(part)
      if (deleted !== undefined) listed = writeDeleted(line, deleted, listed)
      this.#lines.end()
    }
  }

  /** Like `record` for a successful put without a lease, whose change tells all that its line needs. */
  recordPut(head: Uint8Array, { key, main }: Change): void {
    const { prefixes } = this.#selection
    if (!this.#wantsWrites || (prefixes.length > 0 && !prefixes.some((prefix) => key.startsWith(prefix)))) return
    const line = this.#lines.begin().bytes(head).bytes(OK_BEFORE)
    line.integer(main - 1)
    line.bytes(REVISION).integer(main).bytes(PUT_KEY).text(escapeKey(key)).text('"}]')
    this.#lines.end()
  }

  #wants(kind: Kind, { isDenied }: Outcome): boolean {
    if (isDenied && this.#kinds.has('denied')) return true
    if (!this.#kinds.has(kind)) return false
    const { readPercent } = this.#selection
    return kind !== 'read' || readPercent === 100 || this.#random.below(100) < readPercent
  }

  /** True also for a call without keys. */
  #isInPrefixes({ keys }: Subject, changes: readonly Change[]): boolean {
    if (keys.length === 0 && changes.length === 0) return true
    return this.#selection.prefixes.some(
      (prefix) =>
        keys.some(({ key, end }) => touchesPrefix(keyOf(key), keyOf(end), prefix)) ||
        changes.some(({ key }) => key.startsWith(prefix)),
    )
  }
}

function writeKeys(line: LineWriter, { keys }: Subject): void {
  for (let i = 0; i < keys.length; i++) {
    const { op, key, end } = keys[i]!
    const start = i === 0 ? FIRST_OP : NEXT_OP
    line.bytes(start).text(op).bytes(KEY).key(key)
    if (end.length > 0) line.text('","end":"').key(end)
  }
  if (keys.length > 0) line.text('"}]')
}

/** Lists one part of the keys, and returns the position of the next. */
function writeDeleted(line: LineWriter, deleted: readonly Change[], first: number): number {
  const limit = line.text(',"deletedCount":').integer(deleted.length).length + PART_BYTES
  let i = first
  for (; i < deleted.length && line.length < limit; i++) {
    line.text(i === first ? ',"deleted":["' : '","').text(escapeKey(deleted[i]!.key))
  }
  line.text('"]')
  return i
}
