// A backend in memory whose writes take time. A crash keeps or loses the batch in progress as a whole; earlier ones
// stay.
import type { Backend, BackendRow, BackendSlice, BackendView, Bucket, Clock, Random } from '#src/env/index.ts'

const ROWS_PER_SLICE = 5

interface SimRow {
  readonly bucket: Bucket
  readonly key: Buffer
  readonly value: Uint8Array
}

export interface SimBackendOptions {
  readonly clock: Clock
  readonly random: Random
  /** Maximum duration of a write. */
  readonly writeMsMax: number
}

export class SimBackend implements Backend {
  /** Number of durable batches. */
  batches = 0
  #rows = new Map<string, SimRow>()
  #synced = new Map<string, SimRow>()
  #options: SimBackendOptions
  #inFlight: readonly BackendRow[] | undefined

  constructor(options: SimBackendOptions) {
    this.#options = options
  }

  /** Simulates a restart: no work of the previous process completes any more. */
  crash(options: SimBackendOptions): void {
    const rows = this.#inFlight
    this.#inFlight = undefined
    if (rows !== undefined && options.random.below(2) === 0) this.#apply(rows)
    this.#options = options
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    const row = this.#rows.get(nameOf(bucket, key))
    return row === undefined ? undefined : Uint8Array.from(row.value)
  }

  scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined): AsyncIterable<BackendSlice> {
    return slicesOf([...this.#rows.values()], bucket, lo, hi)
  }

  view(): BackendView {
    const rows = [...this.#rows.values()]
    return { scan: (bucket, lo, hi) => slicesOf(rows, bucket, lo, hi), close: async () => undefined }
  }

  async write(rows: readonly BackendRow[]): Promise<void> {
    if (this.#inFlight !== undefined) throw new Error('two batches at once')
    const { clock, random, writeMsMax } = this.#options
    this.#inFlight = rows
    await new Promise<void>((resolve) => clock.after(random.below(writeMsMax + 1), resolve))
    this.#inFlight = undefined
    this.#apply(rows)
  }

  async sync(): Promise<void> {
    this.#synced = new Map(this.#rows)
  }

  /** Returns to the last `sync`, as LevelDB does without its journal. */
  loseJournal(): void {
    this.#rows = new Map(this.#synced)
  }

  async reclaim(): Promise<void> {}

  async close(): Promise<void> {}

  #apply(rows: readonly BackendRow[]): void {
    this.batches++
    for (const { bucket, key, value } of rows) {
      const name = nameOf(bucket, key)
      if (value === undefined) this.#rows.delete(name)
      else this.#rows.set(name, { bucket, key: Buffer.from(key), value: Uint8Array.from(value) })
    }
  }
}

const nameOf = (bucket: Bucket, key: Uint8Array): string => `${bucket}/${Buffer.from(key).toString('latin1')}`

async function* slicesOf(
  all: readonly SimRow[],
  bucket: Bucket,
  lo: Uint8Array,
  hi: Uint8Array | undefined,
): AsyncGenerator<BackendSlice> {
  const rows = all
    .filter((row) => row.bucket === bucket && Buffer.compare(row.key, lo) >= 0)
    .filter(({ key }) => hi === undefined || Buffer.compare(key, hi) < 0)
    .sort((a, b) => Buffer.compare(a.key, b.key))
  for (let at = 0; at < rows.length; at += ROWS_PER_SLICE) yield rows.slice(at, at + ROWS_PER_SLICE)
}
