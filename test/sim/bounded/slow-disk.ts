// A backend in memory whose every read of revisions takes as long as on a cloud volume.
import type { BackendRow, BackendSlice, BackendView, Bucket, Clock } from '#src/env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { MS_PER_READ, type Meter } from './meter.ts'

export class SlowDisk extends MemoryBackend {
  readonly #clock: Clock
  readonly #meter: Meter

  constructor(clock: Clock, meter: Meter) {
    super()
    this.#clock = clock
    this.#meter = meter
  }

  override get(bucket: Bucket, key: Uint8Array, scratch?: Uint8Array): Uint8Array | undefined {
    if (bucket === 'key') this.#meter.work.reads++
    return this.#meter.aside(() => super.get(bucket, key, scratch))
  }

  async fetch(key: Uint8Array): Promise<Uint8Array | undefined> {
    const row = this.#meter.aside(() => super.get('key', key))
    await this.#wait()
    return row
  }

  override async *scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined): AsyncGenerator<BackendSlice> {
    const slices = super.scan(bucket, lo, hi)
    for (;;) {
      const next = await this.#meter.aside(() => slices.next())
      if (next.done === true) return
      await this.#wait()
      yield next.value
    }
  }

  override view(): BackendView {
    return this.#meter.aside(() => super.view())
  }

  override async write(rows: readonly BackendRow[]): Promise<void> {
    await this.#wait()
    await this.#meter.aside(() => super.write(rows))
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => this.#clock.after(MS_PER_READ, resolve))
  }
}
