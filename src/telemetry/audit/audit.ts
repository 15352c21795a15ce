// The audit log of one member:
//
//   calls (call-lines.ts) ------------------+
//                                           +--> recorder.ts --> line-queue.ts --> file-sink.ts or socket-sink.ts
//   applied entries (change-attributor.ts) -+

import { invariant } from '../../base/index.ts'
import type { CallAuditSink, Clock, Random } from '../../env/index.ts'
import type { RotationOptions } from '../../host/index.ts'
import type { MemberObserver } from '../../member/index.ts'
import { CallLines, type CallSource } from './call-lines.ts'
import { ChangeAttributor, type ChangeAttributorParts } from './change-attributor.ts'
import { FileSink } from './file-sink.ts'
import { LineQueue, type QueueEnvironment, type AuditSink } from './line-queue.ts'
import { AuditRecorder, type AuditFilter } from './recorder.ts'
import { RefusalLogLimiter } from './refusals.ts'
import { type SinkAddress, SocketSink } from './socket-sink.ts'

export interface AuditOptions extends AuditFilter {
  readonly output: { readonly file: string; readonly rotation: RotationOptions } | { readonly socket: SinkAddress }
  readonly bufferBytes: number
}

/** The limit on lines for refused calls derives from the file size. A socket has none, so it uses the default size. */
const SOCKET_FILE_BYTES = 100 * 1024 * 1024

export class Audit {
  readonly #lines: LineQueue
  readonly #refusals: RefusalLogLimiter
  readonly #recorder: AuditRecorder
  #attributor: ChangeAttributor | undefined

  private constructor(lines: LineQueue, refusals: RefusalLogLimiter, recorder: AuditRecorder) {
    this.#lines = lines
    this.#refusals = refusals
    this.#recorder = recorder
  }

  /** @throws if the file cannot be opened. A socket is connected later, so its reader need not be running yet. */
  static async open(options: AuditOptions, member: string, env: QueueEnvironment & { random: Random }): Promise<Audit> {
    const lines = new LineQueue(await openSink(options, env.clock), member, options.bufferBytes, env)
    const { output } = options
    const refusals = new RefusalLogLimiter(
      lines,
      'file' in output ? output.rotation.maxSizeBytes : SOCKET_FILE_BYTES,
      env,
    )
    return new Audit(lines, refusals, new AuditRecorder(options, env.random, lines, refusals))
  }

  /** Returns the observer that audits the entries applied by the member of `parts`. Call it once. */
  observe(parts: ChangeAttributorParts): MemberObserver {
    this.#attributor = new ChangeAttributor(parts, this.#recorder)
    parts.store.onCommit(this.#attributor)
    return this.#attributor
  }

  /** Returns the sink for the calls of one invoker. */
  calls(callers: CallSource): CallAuditSink {
    invariant(this.#attributor !== undefined, 'the member exists before its services')
    return new CallLines(callers, this.#recorder, this.#attributor)
  }

  close(): Promise<void> {
    this.#refusals.report()
    return this.#lines.close()
  }
}

async function openSink({ output }: AuditOptions, clock: Clock): Promise<AuditSink> {
  if ('socket' in output) return new SocketSink(output.socket, clock)
  const sink = new FileSink(output.file, output.rotation, clock)
  await sink.open()
  return sink
}
