// Does the I/O for the witness's rules (core/raft/witness.ts): reads and swaps the record, and stores the ticket.

import { type MemberId, SerialQueue, errorText, hexId } from '../../base/index.js'
import type { Ticket, WitnessRequest, WitnessResponse } from '../../core/raft/index.js'
import type { LogStorage, Random, WitnessStore } from '../../env/index.js'
import { readRecord, swapRecord } from './record.js'
import { honoursConditions } from './store-check.js'
import { type TicketStorage, encodeTicket } from './ticket.js'

export interface WitnessRequestsParts {
  readonly self: MemberId
  readonly store: WitnessStore
  /** Undefined for a member in memory, whose ticket ends with its log. */
  readonly tickets: TicketStorage | undefined
  readonly log: Pick<LogStorage, 'append'>
  readonly random: Random
}

export class WitnessRequests {
  /** Cause of the last failed request, for operators. */
  failure = 'no response'
  readonly #parts: WitnessRequestsParts
  #running = new AbortController()
  /** Whether the store honours conditions; undefined until it has been tried. A store that does not is left alone. */
  #isFit: boolean | undefined
  /** Changes of the ticket run in order, or a slow save could bring back an erased ticket. */
  readonly #ticketChanges = new SerialQueue()

  constructor(parts: WitnessRequestsParts) {
    this.#parts = parts
  }

  /** Carries out a request, and aborts the one before it. Never rejects. */
  async run(request: WitnessRequest): Promise<WitnessResponse> {
    this.#running.abort(new Error('timed out'))
    const { signal } = (this.#running = new AbortController())
    try {
      return request.kind === 'save' ? await this.#save(request.ticket) : await this.#ask(request, signal)
    } catch (error) {
      this.failure = errorText(error)
      return 'failed'
    }
  }

  async #ask(request: WitnessRequest & { kind: 'read' | 'swap' }, signal: AbortSignal): Promise<WitnessResponse> {
    const { self, store, random } = this.#parts
    if (request.kind === 'swap') this.#isFit ??= await honoursConditions(store, `probe-${hexId(self)}`, random, signal)
    if (this.#isFit === false)
      throw new Error(`${store.url} ignores the conditions of writes, so it cannot hold a witness`)
    if (request.kind === 'read') return readRecord(store, signal)
    if (await swapRecord(store, request.tag, request.record, signal)) return 'done'
    throw new Error(`${store.url} refuses a write, although its condition names the version that was just read`)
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
    this.#running.abort(new Error('the member stops'))
    await this.#ticketChanges.idle()
  }
}
