// Does the I/O for the witness's rules (core/raft/witness.ts): reads and writes the store, and saves the ticket.

import { type MemberId, SerialQueue, errorText, hexId, untilAborted } from '../../base/index.ts'
import type { RecordRead, Ticket, WitnessRequest, WitnessResponse } from '../../core/raft/index.ts'
import type { Clock, LogStorage, Random, WitnessStore } from '../../env/index.ts'
import { readMarks, readRecord, swapMark, swapRecord } from './record.ts'
import { StoreCheck } from './store-check.ts'
import { type TicketStorage, encodeTicket } from './ticket.ts'
import { WriteTurns } from './write-turns.ts'

export interface WitnessRequestsParts {
  readonly self: MemberId
  readonly store: WitnessStore
  /** Undefined for a member in memory, whose ticket ends with its log. */
  readonly tickets: TicketStorage | undefined
  readonly log: Pick<LogStorage, 'append'>
  readonly clock: Clock
  readonly random: Random
}

export class WitnessRequests {
  readonly #parts: WitnessRequestsParts
  #running = new AbortController()
  readonly #closed = new AbortController()
  readonly #check: StoreCheck
  readonly #turns: WriteTurns
  #failure: string | undefined
  #hasReadMarks = false
  /** Changes of the ticket run in order, or a slow save could bring back an erased ticket. */
  readonly #ticketChanges = new SerialQueue()

  constructor(parts: WitnessRequestsParts) {
    this.#parts = parts
    const { self, store, clock, random } = parts
    this.#check = new StoreCheck({ store, name: `probe-${hexId(self)}`, clock, random, signal: this.#closed.signal })
    this.#turns = new WriteTurns(clock)
  }

  /** Why the witness cannot be used, for operators. */
  get failure(): string {
    return this.#check.refusal ?? this.#failure ?? this.#check.doubt ?? 'no response'
  }

  /** Whether the store has passed all of its check. */
  get isTrusted(): boolean {
    return this.#check.doubt === undefined
  }

  get isRefused(): boolean {
    return this.#check.refusal !== undefined
  }

  /** Carries out a request, and aborts the one before it. Never rejects. */
  async run(request: WitnessRequest): Promise<WitnessResponse> {
    this.#running.abort(new Error('timed out'))
    const { signal } = (this.#running = new AbortController())
    try {
      return request.kind === 'save' ? await this.#save(request.ticket) : await this.#ask(request, signal)
    } catch (error) {
      this.#failure = errorText(error)
      return 'failed'
    }
  }

  async #ask(request: Exclude<WitnessRequest, { kind: 'save' }>, signal: AbortSignal): Promise<WitnessResponse> {
    const { store, random } = this.#parts
    const { refusal } = this.#check
    if (refusal !== undefined) throw new Error(refusal)
    const usable = this.#check.untilUsable()
    if (request.kind === 'read') {
      // A read only starts the check. The next swap reports a failure.
      usable.catch(() => undefined)
      return this.#read(request.members, signal)
    }
    await untilAborted(signal, usable).catch((cause: unknown) => {
      throw new Error(this.#check.doubt ?? errorText(cause), { cause })
    })
    // The read came before the check's result. A free record without marks could come back after a deletion.
    if (request.kind === 'swap' && request.record.holder === 'free' && this.#check.needsMarks && !this.#hasReadMarks)
      throw new Error(`the marks in ${store.url} have not been read yet`)
    const write = (): Promise<boolean> =>
      request.kind === 'mark'
        ? swapMark(store, request, random, signal)
        : swapRecord(store, request.tag, request.record, signal)
    if (await this.#turns.take(signal, write)) {
      this.#failure = undefined
      return 'done'
    }
    throw new Error(`${store.url} refuses a write, although its condition names the version that was just read`)
  }

  async #read(members: readonly MemberId[], signal: AbortSignal): Promise<RecordRead> {
    const { store } = this.#parts
    const early = this.#check.needsMarks ? readMarks(store, members, signal) : undefined
    const [read, earlyMarks] = await Promise.all([readRecord(store, signal), early])
    const marks = earlyMarks ?? (read.record?.marks && (await readMarks(store, members, signal)))
    signal.throwIfAborted()
    this.#hasReadMarks = marks !== undefined
    return { ...read, marks }
  }

  async #save(ticket: Ticket): Promise<WitnessResponse> {
    const { self, log, tickets } = this.#parts
    await this.#ticketChanges.run(async () => {
      await log.append(undefined, [], true)
      await tickets?.save(encodeTicket(self, ticket))
    })
    return 'done'
  }

  eraseTicket(): Promise<void> {
    return this.#ticketChanges.run(async () => this.#parts.tickets?.erase())
  }

  async close(): Promise<void> {
    for (const controller of [this.#running, this.#closed]) controller.abort(new Error('the member stops'))
    await this.#ticketChanges.idle()
  }
}
