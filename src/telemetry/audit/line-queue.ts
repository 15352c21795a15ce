// Numbers the lines and holds them until their output takes them. `end` never waits: without room it drops the line,
// and the loss is reported in a metric, in the server's log, and in a line at the position of the gap.
//
// Lines are gathered into blocks. One write at a time is under way, and is offered all of them: an idle output then
// keeps up with any burst. A failed write is repeated, so an outage that fits into the buffer loses nothing.

import { EMPTY_BYTES } from '../../base/index.js'
import type { Clock, Counter, Logger, Metrics, Timer } from '../../env/index.js'
import type { Steps } from '../../core/mvcc/index.js'
import { BLOCK_BYTES, LineWriter, ascii } from './line-writer.js'
import { GAP, field } from './line.js'

export interface Sink {
  /**
   * Resolves with the number of bytes taken, at least one. `blocks` end with lines, and are borrowed. One call at a
   * time.
   */
  write(blocks: readonly Uint8Array[]): Promise<number>
  /** May be called during a write, and does not wait for it. */
  close(): Promise<void>
}

export interface QueueEnvironment {
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: Metrics
}

/** Longest wait of a line for others. A write for each turn would compete with the syncs of the raft log. */
const GATHER_MS = 100
/** Pause after a failed write or dial. */
const RETRY_MS = 250
const WARN_MS = 10_000
/** Time for the last lines at a stop; the rest is dropped and counted. */
const CLOSE_MS = 2000
/** Lines that can wait do so above this size of the buffer, while the output takes some within `STALL_MS`. */
const PACED_BYTES = 4 * 1024 * 1024
const STALL_MS = 2000
const MS_POS = '{"time":"2026-01-31T18:00:00.'.length
const NEWLINE = 0x0a

export class LineQueue {
  /** Memory of the lines that are still being made; it keeps the metric above zero until the last one is written. */
  unformattedBytes = 0
  /** Size of all lines since the start. */
  totalBytes = 0
  readonly #sink: Sink
  readonly #member: string
  readonly #bytesMax: number
  readonly #env: QueueEnvironment
  readonly #droppedTotal: Counter
  readonly #writer = new LineWriter()
  /** Position in the writer of the line that has begun. */
  #linePos = 0
  readonly #blocks: Uint8Array[] = []
  /** Size of all waiting lines. */
  #bytes = 0
  #seq = 0
  /** Beginning of the lines of the millisecond `#startMs`. */
  #start: Uint8Array = EMPTY_BYTES
  #startMs = -1
  /** Dropped lines that the audit log has not reported yet, and the time of the first. */
  #gap = 0
  #gapSince = ''
  /** Dropped lines that the server's log has not reported yet. */
  #unreported = 0
  #warnTimer: Timer | undefined
  #failedMs = -Infinity
  /** Whether the last write failed. */
  #isFailing = false
  #writeTimer: Timer | undefined
  #writing: Promise<void> | undefined
  /** Time of the last write, or of the first line after it. */
  #movedMs = 0
  /** Wakes the callers of `roomSteps`. */
  #wakers: (() => void)[] = []
  #state: 'open' | 'closing' | 'closed' = 'open'

  constructor(sink: Sink, member: string, bytesMax: number, env: QueueEnvironment) {
    this.#sink = sink
    this.#member = field('member', member)
    this.#bytesMax = bytesMax
    this.#env = env
    this.#droppedTotal = env.metrics.counter('quorate_audit_dropped_lines_total', 'Audit lines that found no room.')
    env.metrics.gaugeFrom(
      'quorate_audit_buffered_bytes',
      'Audit lines that wait for their output.',
      () => this.#bytes + this.unformattedBytes,
    )
  }

  /** Begins a line. The caller writes JSON fields, each after a comma, and calls `end`. */
  begin(): LineWriter {
    const nowMs = Math.floor(this.#env.clock.wallMs())
    if (nowMs !== this.#startMs) this.#setTime(nowMs)
    this.#linePos = this.#writer.length
    return this.#writer.bytes(this.#start).integer(++this.#seq)
  }

  end(): void {
    // A gap lasts until the output has made room, so that one line reports it.
    if (this.#gap > 0 || this.#bytes + this.#writer.length - this.#linePos > this.#bytesMax) this.#drop()
    else this.#keep()
    if (this.#isBehind() && !this.#isFailing) this.#writeNow()
    else this.#schedule(GATHER_MS)
  }

  /** Whether the rest of the buffer is reserved for lines other than refusals. */
  get isCrowded(): boolean {
    return this.#bytes > this.#bytesMax / 2
  }

  #isBehind(): boolean {
    return this.#bytes > Math.min(PACED_BYTES, this.#bytesMax / 4)
  }

  get nowMs(): number {
    return this.#env.clock.monotonicMs()
  }

  /** Waits until most of the buffer is free, but not beyond `untilMs` and not for an output that has stopped. */
  *roomSteps(untilMs: number): Steps<void> {
    while (this.#state === 'open' && this.#isBehind()) {
      const waitMs = Math.min(untilMs, this.#movedMs + STALL_MS) - this.nowMs
      if (waitMs <= 0) return
      this.#writeNow()
      yield new Promise<void>((resolve) => {
        const timer = this.#env.clock.after(waitMs, resolve)
        this.#wakers.push(() => resolve(timer.cancel()))
      })
    }
  }

  /** Reports that lines could not be made. */
  lose(error: unknown): void {
    this.#env.logger.warn('failed to read changes for the audit log', { error })
    this.begin()
    this.#drop()
    this.#schedule(GATHER_MS)
  }

  /** Writes the waiting lines, for a short time at most, and reports the rest as dropped. */
  async close(): Promise<void> {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#writeTimer?.cancel()
    await new Promise<void>((resolve) => {
      const timer = this.#env.clock.after(CLOSE_MS, resolve)
      void this.#drain().then(() => resolve(timer.cancel()))
    })
    this.#state = 'closed'
    this.#seal()
    for (const block of this.#blocks) {
      for (let pos = block.indexOf(NEWLINE); pos >= 0; pos = block.indexOf(NEWLINE, pos + 1)) this.#unreported++
    }
    this.#warnTimer?.cancel()
    this.#warn()
    await this.#sink.close()
  }

  /** Within a second only three digits change. */
  #setTime(nowMs: number): void {
    if (Math.floor(nowMs / 1000) !== Math.floor(this.#startMs / 1000)) {
      this.#start = ascii(`{"time":"${new Date(nowMs).toISOString()}"${this.#member},"seq":`)
    }
    this.#startMs = nowMs
    for (let i = 2, ms = nowMs % 1000; i >= 0; i--, ms = Math.floor(ms / 10)) this.#start[MS_POS + i] = 0x30 + (ms % 10)
  }

  #keep(): void {
    const { length } = this.#writer.text('}\n')
    if (this.#bytes === 0) this.#movedMs = this.nowMs
    this.#bytes += length - this.#linePos
    this.totalBytes += length - this.#linePos
    if (length >= BLOCK_BYTES) this.#seal()
  }

  #seal(): void {
    if (this.#writer.length > 0) this.#blocks.push(this.#writer.take())
  }

  #drop(): void {
    if (this.#gap++ === 0) this.#gapSince = new Date(this.#env.clock.wallMs()).toISOString()
    this.#writer.length = this.#linePos
    this.#unreported++
    this.#droppedTotal.inc()
    if (this.#warnTimer === undefined) this.#warn()
  }

  readonly #warn = (): void => {
    this.#warnTimer = undefined
    if (this.#unreported === 0) return
    this.#env.logger.warn('dropped audit lines', { dropped: this.#unreported })
    this.#unreported = 0
    if (this.#state === 'open') this.#warnTimer = this.#env.clock.after(WARN_MS, this.#warn)
  }

  #schedule(delayMs: number): void {
    if (this.#writeTimer !== undefined || this.#writing !== undefined || this.#state !== 'open') return
    this.#writeTimer = this.#env.clock.after(delayMs, this.#onDue)
  }

  #writeNow(): void {
    if (this.#writing !== undefined || this.#state !== 'open') return
    this.#writeTimer?.cancel()
    this.#onDue()
  }

  readonly #onDue = (): void => {
    this.#writeTimer = undefined
    this.#writing = this.#write().then((isWritten) => {
      this.#writing = undefined
      this.#isFailing = !isWritten
      if (this.#bytes > 0 || this.#gap > 0) this.#schedule(isWritten ? GATHER_MS : RETRY_MS)
    })
  }

  async #drain(): Promise<void> {
    await this.#writing
    while (this.#state !== 'closed' && (this.#bytes > 0 || this.#gap > 0)) if (!(await this.#write())) return
  }

  /** Writes until the lines that arrived meanwhile are few. Resolves with false after an error. */
  async #write(): Promise<boolean> {
    try {
      do {
        if (this.#blocks.length === 0) this.#seal()
        if (this.#blocks.length > 0) await this.#writeBlocks()
        if (this.#gap > 0 && this.#bytes <= this.#bytesMax / 2) {
          this.begin().text(field('call', GAP) + field('dropped', this.#gap) + field('since', this.#gapSince))
          this.#keep()
          this.#gap = 0
        }
      } while (this.#state !== 'closed' && this.#blocks.length > 0)
      return true
    } catch (error) {
      const { clock, logger } = this.#env
      if (this.#state !== 'closed' && clock.monotonicMs() - this.#failedMs >= WARN_MS) {
        this.#failedMs = clock.monotonicMs()
        logger.warn('failed to write the audit log; its lines wait', { 'buffered-bytes': this.#bytes, error })
      }
      return false
    }
  }

  /** Bytes stay in the queue until the output has them. */
  async #writeBlocks(): Promise<void> {
    const blocks = this.#blocks
    let taken = await this.#sink.write([...blocks])
    this.#bytes -= taken
    this.#movedMs = this.nowMs
    for (const wake of this.#wakers.splice(0)) wake()
    while (taken > 0 && taken >= blocks[0]!.length) {
      taken -= blocks[0]!.length
      this.#writer.giveBack(blocks.shift()!)
    }
    if (taken > 0) blocks[0] = blocks[0]!.subarray(taken)
  }
}
