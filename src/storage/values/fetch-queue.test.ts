import t from 'tap'
import { HandClock } from '#support/env.ts'
import { FetchQueue } from './fetch-queue.ts'
import type { ValueFile } from './value-file.ts'

/** A queue over a file without neighbouring records, whose reads take `latencyTurns`. */
class Disk {
  latencyTurns = 1
  fetched = 0
  readonly #clock = new HandClock()
  readonly #queue = new FetchQueue(this.#clock, () => undefined)
  #reads: { turnsLeft: number; readonly end: () => void }[] = []
  readonly #file = {
    readers: 0,
    continues: () => false,
    read: () =>
      new Promise((resolve) => {
        this.#reads.push({ turnsLeft: this.latencyTurns, end: () => resolve([{ value: new Uint8Array(1) }]) })
      }),
  } as unknown as ValueFile

  constructor(records: number) {
    for (let i = 0; i < records; i++) void this.#queue.fetch(this.#file, i).then(() => this.fetched++)
  }

  /** Returns the largest number of reads that were in flight. */
  async run(turns: number): Promise<number> {
    let most = 0
    for (let turn = 0; turn < turns; turn++) {
      await this.#clock.turn()
      most = Math.max(most, this.#reads.length)
      for (const read of this.#reads) if (--read.turnsLeft === 0) read.end()
      this.#reads = this.#reads.filter(({ turnsLeft }) => turnsLeft > 0)
    }
    return most
  }
}

t.test('a disk that is faster than the event loop gets up to 32 reads a turn', async (t) => {
  const disk = new Disk(1000)
  t.equal(await disk.run(45), 32)
  t.equal(disk.fetched, 1000)
})

t.test('a slow disk gets two reads at a time, which leaves threads for the log', async (t) => {
  const disk = new Disk(1000)
  disk.latencyTurns = 5
  t.equal(await disk.run(100), 2)
  t.ok(disk.fetched >= 36, `${disk.fetched} were fetched`)
})

t.test('the window closes when the disk slows down', async (t) => {
  const disk = new Disk(5000)
  t.equal(await disk.run(20), 32)
  disk.latencyTurns = 5
  await disk.run(25)
  t.equal(await disk.run(50), 2)
})

t.test('records of one read are copied out of it, unless their reader drops them soon', async (t) => {
  const clock = new HandClock()
  const queue = new FetchQueue(clock, () => undefined)
  const bytes = Uint8Array.of(7, 8)
  const read = async (records: number[]) => records.map((record) => ({ value: bytes.subarray(record, record + 1) }))
  const file = { readers: 0, continues: () => true, read } as unknown as ValueFile
  const fetched = Promise.all([queue.fetch(file, 0), queue.fetch(file, 1, true)])
  await clock.settle()
  t.same(
    (await fetched).map((value) => [value[0], value.buffer === bytes.buffer]),
    [
      [7, false],
      [8, true],
    ],
  )
})
