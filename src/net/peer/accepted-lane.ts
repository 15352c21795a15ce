// The receiving end of a lane: a gRPC stream on which another member sends its Raft messages to this one.

import type { Socket } from 'node:net'
import { type HistoryName, namesDiffer, parseHistoryName, type MemberId, NO_MEMBER, hexId } from '../../base/index.ts'
import { Code, type StreamCall, type StreamHandler } from '../../env/index.ts'
import { messageOf, quoratepeer } from '../../proto/index.ts'
import type { AcceptedStream, AdmittedStreams } from './admission.ts'
import type { PeerContext } from './context.ts'
import { ReceivedBatch, type ReceivedFrame, frameCreditCost } from './frames.ts'
import { PeerCode, buildHelloAck, codeText, buildOriginAndServedFields } from './handshake.ts'
import type { BatchSource, Inbox } from './inbox.ts'
import { PEER_LIMITS } from './limits.ts'
import type { PeerInstruments } from './peer-metrics.ts'
import { type AcceptedControlLane, Tunnels } from './tunnel.ts'

const STREAM_BROKEN = { code: Code.invalidArgument, message: 'peer: not the frames of a member' } as const
const STREAM_OVERFLOW = { code: Code.resourceExhausted, message: 'peer: sent more than its credit' } as const

export class AcceptedLane implements StreamHandler<ReceivedFrame>, BatchSource, AcceptedStream {
  readonly lane: number
  readonly #context: PeerContext
  readonly #call: StreamCall<quoratepeer.LaneReply>
  readonly #admission: AdmittedStreams
  readonly #inbox: Inbox
  readonly #creditBytes: number
  readonly #isControl: boolean
  #instruments: PeerInstruments | undefined
  #isOver = false
  /** Name of the sender's history, as far as it has told it. */
  #history: HistoryName | undefined
  #heardMs: number
  #repliedMs = 0
  /** Bytes received and not decoded yet. */
  #heldBytes = 0
  /** Size of the largest batch so far. */
  #largestBytes = 0
  /** Bytes decoded whose credit is not returned yet. */
  #owedBytes = 0
  from: MemberId = NO_MEMBER
  incarnationId = 0n
  control: AcceptedControlLane | undefined

  constructor(
    context: PeerContext,
    lane: number,
    call: StreamCall<quoratepeer.LaneReply>,
    admission: AdmittedStreams,
    inbox: Inbox,
  ) {
    this.#context = context
    this.lane = lane
    this.#call = call
    this.#admission = admission
    this.#inbox = inbox
    this.#isControl = lane === quoratepeer.Lane.LANE_CONTROL
    this.#creditBytes = this.#isControl ? PEER_LIMITS.controlCreditBytes : PEER_LIMITS.appendCreditBytes
    this.#heardMs = context.nowMs()
  }

  get receiveBytesMax(): number {
    return this.#instruments === undefined ? PEER_LIMITS.helloBytes : PEER_LIMITS.frameBytes
  }

  get isOpen(): boolean {
    return !this.#isOver
  }

  check(nowMs: number, pausedMs: number): void {
    this.#heardMs += pausedMs
    if (nowMs - this.#heardMs > this.#context.readTimeoutMs) this.#leave(() => this.#call.end())
  }

  goAway(code: PeerCode): void {
    this.#leave(() => {
      this.#reply({ goAway: messageOf(quoratepeer.GoAway, { code, message: codeText(code) }) })
      this.#call.end()
    })
  }

  // ---- called by the gRPC stream

  onMessage(frame: ReceivedFrame): void {
    if (this.#isOver) return
    this.#heardMs = this.#context.nowMs()
    if (this.#instruments === undefined) {
      if (frame instanceof ReceivedBatch || frame.hello === undefined) this.#refuse('no hello')
      else this.#onHello(frame.hello)
    } else if (frame instanceof ReceivedBatch) this.#onBatch(frame, this.#instruments)
    else if (frame.ping !== undefined) this.#onPing(frame.ping)
    else if (frame.traces !== undefined) this.#onTraces(frame.traces)
    else if (frame.beat !== undefined) this.#onProbe(frame.beat)
    else if (frame.hello !== undefined) this.#refuse('a second hello')
    else if (frame.goAway !== undefined) this.#leave(() => this.#call.end())
  }

  /**
   * Sends an empty reply now and then while bytes arrive. On a slow link the sender's pings are stuck behind its large
   * messages, so it would otherwise get no reply and time out.
   */
  onArriving(): void {
    if (this.#instruments === undefined) return
    this.#heardMs = this.#context.nowMs()
    if (this.#heardMs - this.#repliedMs >= PEER_LIMITS.progressMs) this.#reply({})
  }

  onHalfClose(): void {
    this.#leave(() => this.#call.end())
  }

  onCancel(): void {
    this.#leave(() => undefined)
  }

  onDrain(): void {
    // Nothing to resume: replies are few and small, so they never wait for the stream to drain.
  }

  // ---- called by the inbox

  onConsumed(batch: ReceivedBatch): void {
    const credit = frameCreditCost(batch.sizeBytes)
    this.#heldBytes -= credit
    this.#owedBytes += credit
    if (this.#owedBytes < this.#creditBytes / 4 || this.#isOver) return
    const addBytes = this.#owedBytes
    this.#owedBytes = 0
    this.#reply({ credit: messageOf(quoratepeer.Credit, { consumedSeq: batch.seq, addBytes }) })
  }

  onBadBatch(reason: string): void {
    this.#instruments?.receivedFailures.inc()
    this.#refuse(reason)
  }

  onOverflow(): void {
    this.#instruments?.receivedFailures.inc()
  }

  // ---- handling of frames

  #onHello(hello: quoratepeer.Hello): void {
    this.from = hello.fromId
    this.incarnationId = hello.incarnationId
    this.#history = parseHistoryName(hello.history)
    const code = this.#admission.admit(this, hello)
    if (code === PeerCode.ACCEPTED) this.#instruments = this.#context.metrics.of(hello.fromId)
    if (code === PeerCode.ACCEPTED && this.#isControl) {
      const tunnels = new Tunnels()
      this.control = { hello, tunnels, connect: () => this.#requestCallback(tunnels) }
    }
    const ack = buildHelloAck(this.#context.options, hello, code, code === PeerCode.ACCEPTED ? this.#creditBytes : 0)
    ack.incarnationId = this.#context.incarnationId
    this.#reply({ ack: Object.assign(ack, buildOriginAndServedFields(this.#context.options, hello.fromId)) })
    if (code !== PeerCode.ACCEPTED) this.#leave(() => this.#call.end())
  }

  #requestCallback(tunnels: Tunnels): Socket {
    const tunnel = tunnels.add()
    if (tunnel === undefined) throw new Error('too many callbacks')
    this.#reply({ callback: true })
    return tunnel.socket
  }

  #onBatch(batch: ReceivedBatch, instruments: PeerInstruments): void {
    // Either member may have got its name since the handshake. The next one reports the conflict.
    if (namesDiffer(this.#context.options.history?.name, this.#history)) return this.goAway(PeerCode.ORIGIN_MISMATCH)
    instruments.receivedBytes.inc(batch.sizeBytes)
    // A correct sender exceeds its credit by at most one frame, plus heartbeats and votes. More ends the stream.
    const boundBytes = this.#creditBytes + this.#largestBytes + PEER_LIMITS.urgentBytes
    if (this.#heldBytes > boundBytes) {
      this.#leave(() => this.#call.fail(STREAM_OVERFLOW))
      return
    }
    this.#largestBytes = Math.max(this.#largestBytes, batch.sizeBytes)
    this.#heldBytes += frameCreditCost(batch.sizeBytes)
    this.#inbox.push(this, batch, this.#isControl)
    this.onArriving()
  }

  #onTraces({ requests }: quoratepeer.Traces): void {
    const { onTraced } = this.#context.options
    if (onTraced !== undefined) for (const request of requests) onTraced(request)
  }

  #onProbe({ urge, movedTerm, restMs, restedMs, ...probe }: quoratepeer.Beat): void {
    const isSmall = Math.max(probe.linkedIds.length, probe.cleanIds.length) <= PEER_LIMITS.probeMembers
    const renamed = { hopLimit: urge, transferTerm: movedTerm, cooldownMs: restMs, sinceTransferMs: restedMs }
    if (isSmall) this.#inbox.onProbe(this.from, { ...probe, ...renamed })
  }

  #onPing({ nonce, history }: quoratepeer.Ping): void {
    this.#history ??= parseHistoryName(history)
    const unixMs = Math.max(0, Math.round(this.#context.options.clock.wallMs()))
    this.#reply({ pong: messageOf(quoratepeer.Pong, { nonce, unixMs }) })
  }

  #reply(fields: Partial<quoratepeer.LaneReply>): void {
    this.#repliedMs = this.#context.nowMs()
    this.#call.send(messageOf(quoratepeer.LaneReply, fields))
  }

  #refuse(reason: string): void {
    const { logger, memberId } = this.#context.options
    logger.warn('closed a stream that sent what members do not send', {
      'local-member-id': hexId(memberId),
      'remote-peer-id': hexId(this.from),
      'remote-address': this.#call.peer,
      error: reason,
    })
    this.#leave(() => this.#call.fail(STREAM_BROKEN))
  }

  #leave(end: () => void): void {
    if (this.#isOver) return
    this.#isOver = true
    end()
    this.control?.tunnels.closeAll()
    this.#admission.forget(this)
  }
}
