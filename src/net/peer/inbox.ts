// Queues the batches that arrive on all lanes, decodes them, and delivers their messages to Raft: control messages
// first, then appends, then forwarded proposals. Lanes have separate connections, so messages that were sent together
// may be delivered apart.
//
// Decoding stops at the scheduler's deadline, but not before `LEAST_ITEMS`. Each delivery has a fixed cost, so an
// overloaded member would fall further behind if it got its messages one by one.

import { type MemberId, RingQueue } from '../../base/index.ts'
import {
  type LinkProbe,
  type Clock,
  type PeerReceiver,
  type Scheduler,
  type TaskQueue,
  schedulerOf,
} from '../../env/index.ts'
import { MalformedMessage, raftpb } from '../../proto/index.ts'
import type { ReceivedBatch } from './frames.ts'
import { PEER_LIMITS } from './limits.ts'
import { isForLanes, isForwarded } from './messages.ts'

/** The stream on which a batch arrived. */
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

/** Minimum number of messages and entries that one delivery decodes, even past the scheduler's deadline. */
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
  /** Number of messages and entries decoded for the current delivery. */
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

  /** Queues a batch. The queues need no limit of their own, because each sender's credit bounds them. */
  push(source: BatchSource, batch: ReceivedBatch, isControl: boolean): void {
    const queue = isControl ? this.#control : this.#appends
    queue.push({ source, batch })
    this.#schedule()
  }

  /** Delivers a link probe at once. It measures the link, so time in a queue would distort the result. */
  onProbe(from: MemberId, probe: LinkProbe): void {
    this.#receiver?.onProbe?.(from, probe)
  }

  /** Schedules decoding right after the current callback. Waiting one turn would delay the responses by two. */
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

  /** Decodes messages of a batch until the deadline. Returns true if the batch is finished or discarded. */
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
