import t from 'tap'
import { EMPTY_BYTES, type Key, NO_LEASE } from '../../../base/index.ts'
import { encodeKeyValue, encodeTombstone } from '../../../proto/index.ts'
import { ChunkBuilder, ChunkView } from '../log/chunk.ts'
import { KeyIndex } from '../keys/key-index.ts'
import { KeyState } from '../keys/key-record.ts'
import { RevisionLog } from '../log/revision-log.ts'
import { runStepsToEnd } from '../slices.ts'
import { CompactionSurvivors } from './survivors.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { key, MemoryBackend } from '#support/core/mvcc.ts'

/** An index, and its revisions in one row. */
class History {
  readonly index = new KeyIndex()
  readonly log = new RevisionLog(new MemoryBackend(), 0)
  readonly keys: Key[] = []
  readonly #builder = new ChunkBuilder()
  #row: ChunkView | undefined

  change(name: Key, main: number, sub: number, deletes = false): void {
    const record = this.index.get(name)
    const isTombstone = deletes && record?.live === true
    if (isTombstone) this.index.tombstone(record, main, sub)
    else this.index.put(name, main, sub)
    const kv = isTombstone ? encodeTombstone(name) : encodeKeyValue(name, 1, main, 1, EMPTY_BYTES, NO_LEASE)
    this.#builder.addRevision(main, sub, isTombstone, kv)
    this.keys.push(name)
  }

  /** Returns the positions of the revisions that pass `test`. Ends the changes. */
  where(test: (row: ChunkView, i: number, main: number, sub: number) => boolean): number[] {
    const row = (this.#row ??= new ChunkView(this.#builder.build()))
    return [...this.keys.keys()].filter((i) => test(row, i, row.main(i), row.sub(i)))
  }

  survivors(at: number, blocksMax?: number): number[] {
    const survivors = runStepsToEnd(CompactionSurvivors.collectSteps(this.index, this.log, at, blocksMax))
    return this.where(survivors.has.bind(survivors))
  }
}

t.test('equals a lookup of each key, however few blocks it may use', async (t) => {
  for (const seed of seedsToRun(20)) {
    const random = seededRandom(seed)
    const history = new History()
    const mains: number[] = []
    for (let n = 0, main = random.below(2) * 2 ** 40; n < 300; n++) {
      mains.push((main += 1 + random.below(random.below(10) === 0 ? 5000 : 3)))
      for (let left = random.below(4), sub = 0; left >= 0; left--, sub += random.below(10) === 0 ? 1023 : 1)
        history.change(key(`k${random.below(200)}`), main, sub, random.below(4) === 0)
    }
    const at = mains[random.below(mains.length)]!
    const state = new KeyState()
    const expected = history.where(
      (_, i, main, sub) => history.index.lookup(history.keys[i]!, at, state) && state.mod === main && state.sub === sub,
    )
    for (const blocksMax of [0, 5, undefined]) t.same(history.survivors(at, blocksMax), expected, `seed ${seed}`)
  }
})

t.test('searches no key while the blocks suffice', async (t) => {
  const history = new History()
  for (let main = 1; main <= 5000; main++) history.change(key(`k${(main * 7919) % 1000}`), main, 0)
  history.index.get = () => void t.fail('a search')
  t.equal(history.survivors(5000).length, 1000)
})

t.test('without blocks, searches the history of a key once, however many revisions it has', async (t) => {
  const history = new History()
  for (let main = 1; main <= 20_000; main++) history.change(key('hot'), main, 0)
  const survivors = runStepsToEnd(CompactionSurvivors.collectSteps(history.index, history.log, 5000, 0))
  const { chains } = history.index.records
  const newestAt = chains.newestAt.bind(chains)
  let searches = 0
  chains.newestAt = (...args) => {
    searches++
    return newestAt(...args)
  }
  t.same(history.where(survivors.has.bind(survivors)), [4999])
  t.equal(searches, 1)
})
