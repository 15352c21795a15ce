// `Bench`: a hub on a store in memory, with responses written as short texts; for the tests of this directory.

import type { etcdserverpb } from '#src/proto/index.ts'
import type { WatchMemory } from '#src/core/mvcc/watch/backlog.ts'
import { WatchHub } from '#src/core/mvcc/watch/hub.ts'
import type { WatchHubLimits } from '#src/core/mvcc/watch/registry.ts'
import type { HubStream } from '#src/core/mvcc/watch/stream.ts'
import { createRequest, eventText, headerFor, MemorySource, type Operation, TestSink } from '../watch.ts'
import type { WatchPermission } from '#src/core/mvcc/watch/create.ts'
import { HubTurns } from './turns.ts'

/** Responses above this size are split for watchers that ask for it. */
export const FRAGMENT_BYTES = 1000

export class Bench {
  source = new MemorySource()
  readonly hub: WatchHub
  readonly turns: HubTurns

  constructor(
    limits: Partial<WatchHubLimits> = {},
    progressIntervalMs = 1000,
    memory?: WatchMemory,
    callSteps?: number,
  ) {
    this.turns = new HubTurns(callSteps)
    this.hub = new WatchHub(this.source, {
      random: { below: () => 0, uint64: () => 0n },
      header: headerFor,
      scheduler: this.turns.scheduler,
      fragmentBytes: FRAGMENT_BYTES,
      progressIntervalMs,
      limits: { stepUnits: 1, ...limits },
      memory,
    })
  }

  commit(...operations: Operation[]): void {
    const changes = this.source.commit(operations)
    if (changes.length > 0) this.hub.publish(this.source.revision, changes)
  }

  open(markBytes?: number, permission?: WatchPermission): Client {
    const sink = new TestSink(markBytes)
    return new Client(sink, this.hub.openStream(sink, 0), permission)
  }

  restored(): void {
    this.source = this.source.replaced()
    this.hub.restored(this.source)
  }

  catchUp(): void {
    for (let i = 0; this.turns.run(100); i++) if (i > 10_000) throw new Error('the catch-up does not end')
  }
}

export class Client {
  readonly sink: TestSink
  readonly stream: HubStream
  readonly #permission: WatchPermission | undefined

  constructor(sink: TestSink, stream: HubStream, permission?: WatchPermission) {
    this.#permission = permission
    this.sink = sink
    this.stream = stream
  }

  watch(fields: Partial<etcdserverpb.WatchCreateRequest> & { on: string; end?: string }): this {
    this.stream.create(createRequest(fields), undefined, this.#permission)
    return this
  }

  /** Everything sent since the last call; tells the stream that there is room again. */
  read(count?: number): string[] {
    const responses = this.sink.read(count)
    if (!this.sink.full) this.stream.drained()
    return responses.map(text)
  }
}

export const text = (response: etcdserverpb.WatchResponse): string => {
  const { header, watchId, created, canceled, compactRevision, cancelReason, fragment, events } = response
  const parts = [`id=${watchId}`, `rev=${header?.revision ?? 'none'}`]
  if (created) parts.push('created')
  if (canceled) parts.push('canceled')
  if (compactRevision !== 0) parts.push(`compacted=${compactRevision}`)
  if (cancelReason !== '') parts.push(cancelReason)
  if (fragment) parts.push('fragment')
  return [parts.join(' '), ...events.map(eventText)].join(', ')
}
