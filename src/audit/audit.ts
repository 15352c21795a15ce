// The audit log of one member:
//
//   calls (audited-invoker.ts) ---+
//                                 +--> recorder.ts --> line-queue.ts --> file-sink.ts or socket-sink.ts
//   applied entries (effects.ts) -+

import { invariant } from '../base/index.js'
import type { Invoker, InvokerOptions } from '../calls/index.js'
import type { Clock, Random } from '../env/index.js'
import type { RotationOptions } from '../host/index.js'
import type { MemberParts } from '../member/index.js'
import { AuditedInvoker, type Callers } from './audited-invoker.js'
import { Effects } from './effects.js'
import { FileSink } from './file-sink.js'
import { LineQueue, type QueueEnvironment, type Sink } from './line-queue.js'
import { Recorder, type Selection } from './recorder.js'
import { type SocketAddress, SocketSink } from './socket-sink.js'

export interface AuditOptions extends Selection {
  readonly output: { readonly file: string; readonly rotation: RotationOptions } | { readonly socket: SocketAddress }
  readonly bufferBytes: number
}

export class Audit {
  readonly #lines: LineQueue
  readonly #recorder: Recorder
  #effects: Effects | undefined

  private constructor(lines: LineQueue, recorder: Recorder) {
    this.#lines = lines
    this.#recorder = recorder
  }

  /** @throws the error of opening the file. A socket needs no reader yet. */
  static async open(options: AuditOptions, member: string, env: QueueEnvironment & { random: Random }): Promise<Audit> {
    const lines = new LineQueue(await openSink(options, env.clock), member, options.bufferBytes, env)
    return new Audit(lines, new Recorder(options, env.random, lines))
  }

  /** Returns the parts for a member whose applied entries are audited. */
  follow(parts: MemberParts): MemberParts {
    const effects = (this.#effects = new Effects(parts, this.#recorder))
    parts.store.onCommit(effects)
    return { ...parts, applyObserver: effects, onProposed: (id) => effects.onProposed(id) }
  }

  invoker(options: InvokerOptions, callers: Callers): Invoker {
    invariant(this.#effects !== undefined, 'the member exists before its services')
    return new AuditedInvoker(options, callers, this.#recorder, this.#effects)
  }

  close(): Promise<void> {
    return this.#lines.close()
  }
}

async function openSink({ output }: AuditOptions, clock: Clock): Promise<Sink> {
  if ('socket' in output) return new SocketSink(output.socket, clock)
  const sink = new FileSink(output.file, output.rotation, clock)
  await sink.open()
  return sink
}
