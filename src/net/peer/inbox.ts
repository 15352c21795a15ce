// Received batches of all lanes that wait to be decoded. Control messages come before appends, and forwarded proposals
// last. Lanes have separate connections, so one callback need not contain everything that a member sent. Decoding
// stops at the scheduler's deadline, but not before a few small messages: consensus pays for each delivery, so a member
// that is short of time would fall further behind with single ones.

import { type MemberId, RingQueue } from '../../base/index.js'
import {
  type LinkProbe,
  type Clock,
  type PeerReceiver,
  type Scheduler,
  type TaskQueue,
  schedulerOf,
} from '../../env/index.js'
import { MalformedMessage, raftpb } from '../../proto/index.js'
import type { ReceivedBatch } from './frames.js'
import { PEER_LIMITS } from './limits.js'
import { isForLanes, isForwarded } from './messages.js'

/** The stream of a batch. */
export interface BatchSource {
  readonly from: MemberId
  readonly isOpen: boolean
  /** Called when the batch is decoded. */
  onConsumed(batch: ReceivedBatch): void
  /** Called for a batch with invalid messages. */
  onBadBatch(reason: string): void
  /** Called when a proposal was dropped. */
  onOverflow(): void
}

/** Messages and entries that are decoded whatever the time. */
const LEAST_ITEMS = 256

interface Item {
  readonly source: BatchSource
  readonly batch: ReceivedBatch
}

export class Inbox {
  readonly #self: MemberId
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #tasks: TaskQueue
  readonly #control = new RingQueue<Item>()
  readonly #appends = new RingQueue<Item>()
  readonly #proposals = new RingQueue<raftpb.Message>()
  #receiver: PeerReceiver<raftpb.Message> | undefined
  #isScheduled = false
  /** Messages and entries of the current delivery. */
  #items = 0
  readonly #run = (): void => this.#decode()

  constructor(self: MemberId, clock: Clock) {
    this.#self = self
    this.#clock = clock
    this.#scheduler = schedulerOf(clock)
    this.#tasks = this.#scheduler.queue('request')
  }

  open(receiver: PeerReceiver<raftpb.Message>): void {
    this.#receiver = receiver
  }

  /** Delivers nothing from now on. */
  close(): void {
    this.#receiver = undefined
    this.#control.clear()
    this.#appends.clear()
    this.#proposals.clear()
  }

  /** Adds a batch; the credit of the source limits their number. */
  push(source: BatchSource, batch: ReceivedBatch, isControl: boolean): void {
    const queue = isControl ? this.#control : this.#appends
    queue.push({ source, batch })
    this.#schedule()
  }

  /** A probe measures its link, so it waits for nothing. */
  onProbe(from: MemberId, probe: LinkProbe): void {
    this.#receiver?.onProbe?.(from, probe)
  }

  /** Runs after the current callback: a turn later, responses would leave two turns later. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.afterCallback(this.#run)
  }

  #decode(): void {
    this.#isScheduled = false
    const receiver = this.#receiver
    if (receiver === undefined) return
    const deadlineMs = this.#scheduler.deadline()
    const messages: raftpb.Message[] = []
    this.#items = 0
    while (this.#control.length > 0 || this.#appends.length > 0) {
      const queue = this.#control.length > 0 ? this.#control : this.#appends
      if (this.#take(queue.peek()!, messages, deadlineMs)) queue.shift()
      if (!this.#goesOn(deadlineMs, 1)) break
    }
    for (let i = 0; i < PEER_LIMITS.proposalsPerTurn && this.#proposals.length > 0; i++) {
      messages.push(this.#proposals.shift()!)
    }
    if (this.#control.length > 0 || this.#appends.length > 0 || this.#proposals.length > 0) {
      this.#isScheduled = true
      this.#tasks.soon(this.#run)
    }
    if (messages.length > 0) receiver.onMessages(messages)
  }

  /** Returns true when the batch is done. */
  #take({ source, batch }: Item, messages: raftpb.Message[], deadlineMs: number): boolean {
    if (!source.isOpen) return true
    try {
      for (let message = batch.next(); message !== undefined; message = batch.next()) {
        if (message.to !== this.#self || !isForLanes(message.type) || !this.#isFrom(message, source)) {
          source.onBadBatch('a message that is not for this member, or not of its sender')
          return true
        }
        if (message.type !== raftpb.MessageType.MsgProp) messages.push(message)
        else if (this.#proposals.length < PEER_LIMITS.proposals) this.#proposals.push(message)
        else source.onOverflow()
        if (!this.#goesOn(deadlineMs, 1 + message.entries.length)) return false
      }
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
      source.onBadBatch('a malformed message')
      return true
    }
    source.onConsumed(batch)
    return true
  }

  #goesOn(deadlineMs: number, items: number): boolean {
    this.#items += items
    return this.#scheduler.hasTime(deadlineMs) || this.#items < LEAST_ITEMS
  }

  #isFrom(message: raftpb.Message, source: BatchSource): boolean {
    return message.from === source.from || isForwarded(message.type)
  }
}
