// Maintenance.Snapshot: sends blobs as fast as the client reads them.

import type { Caller, CancelCause, StreamCall, StreamHandler } from '../../env/index.js'
import { type MemberApi, ClientSnapshotEnded } from '../../member/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { unmappedError } from './error-catalogue.js'

export class SnapshotStream implements StreamHandler<etcdserverpb.SnapshotRequest> {
  readonly #member: MemberApi
  readonly #call: StreamCall<etcdserverpb.SnapshotResponse>
  readonly #caller: Caller
  readonly #onSent: () => void
  readonly #gone = new AbortController()
  #onDrain: (() => void) | undefined

  constructor(member: MemberApi, call: StreamCall<etcdserverpb.SnapshotResponse>, caller: Caller, onSent: () => void) {
    this.#member = member
    this.#call = call
    this.#caller = caller
    this.#onSent = onSent
  }

  onMessage(request: etcdserverpb.SnapshotRequest, caller = this.#caller): void {
    const refusal = this.#member.check(request, caller)
    if (refusal === undefined) void this.#send()
    else this.#call.fail(refusal)
  }

  onHalfClose(): void {
    // The only request has already arrived; the response continues.
  }

  onCancel(_cause: CancelCause): void {
    this.#gone.abort()
    this.#onDrain?.()
  }

  onDrain(): void {
    this.#onDrain?.()
  }

  /** Sends all blobs. Never rejects. */
  async #send(): Promise<void> {
    const { signal } = this.#gone
    try {
      for await (const part of this.#member.snapshot(signal)) {
        if (signal.aborted) return
        const response = Object.assign(new etcdserverpb.SnapshotResponse(), part)
        if (!this.#call.send(response)) await new Promise<void>((resolve) => (this.#onDrain = resolve))
      }
      if (!signal.aborted) this.#onSent()
      this.#call.end()
    } catch (error) {
      this.#call.fail(error instanceof ClientSnapshotEnded ? error.status : unmappedError(error))
    }
  }
}
