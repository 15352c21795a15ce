// Compares the tree with a sorted list, with small nodes (deep trees, many splits and merges) and with large ones.
import t from 'tap'
import type { Key } from '../../../base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import type { Random } from '../../../env/index.ts'
import { KeyTree, NO_RECORD_ID } from './key-tree.ts'
import { runStepsToEnd } from '../slices.ts'

const OPEN_END = '\u0100' as Key
const pick = <T>(random: Random, list: readonly T[]): T => list[random.below(list.length)]!

/** Bytes that are likely to make equal ordinals or to lie at the ends of their range. */
const BYTES = ['\x00', '\x01', 'a', 'b', '\xfe', '\xff']
/** Prefixes that many keys share; some are longer than an ordinal. */
const STEMS = [
  '',
  '',
  'a',
  '/registry/pods/default/',
  '/registry/pods/kube-system/',
  '\x00\x00\x00\x00\x00\x00\x00',
  'aaaaaaaa',
]

const randomKey = (random: Random): Key => {
  let key = pick(random, STEMS)
  for (let left = random.below(9); left > 0; left--) key += pick(random, BYTES)
  return key as Key
}

/** The simple model: a sorted list. */
class Model {
  readonly ids = new Map<Key, number>()
  readonly #names = new Map<number, Key>()
  /** For each id the revisions at which the key was created, deleted, created again. */
  readonly #changes = new Map<number, number[]>()

  sorted(): Key[] {
    return [...this.ids.keys()].sort()
  }

  add(key: Key, id: number): void {
    this.ids.set(key, id)
    this.#names.set(id, key)
    this.#changes.set(id, [id])
  }

  /** Creates or deletes a known key. */
  change(key: Key, revision: number): void {
    this.#changes.get(this.ids.get(key)!)!.push(revision)
  }

  isLive(id: number): boolean {
    return this.existedAt(id, Infinity)
  }

  sinceOf(id: number): number {
    return this.#changes.get(id)!.at(-1)!
  }

  existedAt(id: number, at: number): boolean {
    return this.#changes.get(id)!.filter((revision) => revision <= at).length % 2 === 1
  }

  /** Called after the tree's `remove`, which still resolves the id. */
  remove(key: Key): void {
    const id = this.ids.get(key)
    this.ids.delete(key)
    if (id !== undefined) this.#names.delete(id)
  }

  /** Resolves ids for the tree, which must not ask for removed ones. */
  keyOf(id: number): Key {
    const key = this.#names.get(id)
    if (key === undefined) throw new Error(`asked for ${id}, which is gone`)
    return key
  }
}

const idsIn = (tree: KeyTree, lo: Key, hi: Key, max: number, liveAt?: number): number[] => {
  const found: number[] = []
  let from: Key | undefined = lo
  while (from !== undefined) {
    const last = tree.walk(from, hi, max, (id) => found.push(id), liveAt)
    from = last === undefined ? undefined : ((last + '\0') as Key)
  }
  return found
}

const countIn = (tree: KeyTree, lo: Key, hi: Key, revision: number, effort: number): number => {
  const counted = { keys: 0 }
  let from = lo
  while (from < hi) {
    const last = tree.count(from, hi, revision, effort, counted)
    if (last === undefined) break
    from = (last + '\0') as Key
  }
  return counted.keys
}

const agrees = (tree: KeyTree, model: Model, random: Random, revision: number): string | undefined => {
  if (tree.size !== model.ids.size) return `size ${tree.size}, not ${model.ids.size}`
  const [lo, hi] = [randomKey(random), random.below(5) === 0 ? OPEN_END : randomKey(random)]
  const expected = model.sorted().filter((key) => key >= lo && key < hi)
  const found = idsIn(tree, lo, hi, 1 + random.below(20))
  const isEqual = found.length === expected.length && found.every((id, i) => id === model.ids.get(expected[i]!))
  const range = `[${JSON.stringify(lo)}, ${JSON.stringify(hi)})`
  if (!isEqual) return `walk of ${range}: ${found.length} of ${expected.length}`
  const at = random.below(3) === 0 ? revision : random.below(revision + 1)
  const liveOf = (ids: number[]): number[] => ids.filter((id) => model.existedAt(id, at))
  if (random.below(2) === 0 && liveOf(idsIn(tree, lo, hi, 1 + random.below(20), at)).join() !== liveOf(found).join())
    return `walk of ${range} at ${at}`
  const live = liveOf(found).length
  const counted = countIn(tree, lo, hi, at, 1 + random.below(200))
  return counted === live ? undefined : `count of ${range} at ${at}: ${counted}, not ${live}`
}

/**
 * Runs one random history; undefined when the tree agrees with the model. `growth` is the number of additions in ten
 * changes.
 */
const run = (seed: number, keysMax: number, steps: number): string | undefined => {
  const random = seededRandom(seed)
  const model = new Model()
  let tree = new KeyTree(model, keysMax)
  let growth = 7
  for (let step = 0; step < steps; step++) {
    if (step % 200 === 199) growth = 10 - growth
    const known = model.ids.size > 0 && random.below(2) === 0 ? pick(random, [...model.ids.keys()]) : undefined
    const key = known ?? randomKey(random)
    const found = tree.get(key)
    if (found !== (model.ids.get(key) ?? NO_RECORD_ID)) return `step ${step}: get of ${JSON.stringify(key)}`
    if (found !== NO_RECORD_ID && random.below(3) === 0) {
      model.change(key, step)
      tree.changed(key)
    } else if (random.below(10) < growth) {
      if (found === NO_RECORD_ID) {
        model.add(key, step)
        tree.add(key, step)
      }
      if (tree.get(key) !== model.ids.get(key)) return `step ${step}: get after add`
    } else {
      if (tree.remove(key) !== (model.ids.get(key) ?? NO_RECORD_ID))
        return `step ${step}: remove of ${JSON.stringify(key)}`
      model.remove(key)
    }
    if (step % 16 === 0) {
      const wrong = agrees(tree, model, random, step)
      if (wrong !== undefined) return `step ${step}: ${wrong}`
    }
    if (random.below(400) === 0) {
      tree = new KeyTree(model, keysMax)
      runStepsToEnd(tree.loadSteps(model.sorted().map((name) => model.ids.get(name)!)))
    }
  }
  for (const key of model.sorted())
    if (tree.remove(key) === NO_RECORD_ID) return `end: remove of ${JSON.stringify(key)}`
  return tree.size === 0 && idsIn(tree, '' as Key, OPEN_END, 5).length === 0 ? undefined : 'not empty in the end'
}

t.test('agrees with a sorted list over random histories, in nodes of 2 to 64 keys', async (t) => {
  for (const seed of seedsToRun(32)) {
    const keysMax = [2, 3, 4, 5, 8, 64][seed % 6]!
    const wrong = run(seed, keysMax, 1500)
    t.equal(wrong, undefined, `seed ${seed}, nodes of ${keysMax}`)
  }
})

t.test('a walk skips leaves of deleted keys, and takes a bounded number of them in each step', async (t) => {
  const model = new Model()
  const tree = new KeyTree(model, 10)
  const keyOf = (id: number) => String(id).padStart(3, '0') as Key
  for (let id = 0; id < 100; id++) {
    model.add(keyOf(id), id)
    tree.add(keyOf(id), id)
    if (id < 90) model.change(keyOf(id), 200)
  }
  const step = (max: number, liveAt?: number) => {
    let visited = 0
    return [tree.walk(keyOf(0), OPEN_END, max, () => visited++, liveAt), visited]
  }
  t.strictSame(step(30, 200), ['029', 0], 'counting a leaf costs as much as visiting it')
  t.strictSame(step(3, 200), ['029', 0], 'a counted leaf costs one')
  t.strictSame(step(100, 200), [undefined, 10])
  t.strictSame(step(30, 199), ['029', 30], 'before the deletion')
  t.strictSame(step(30), ['029', 30], 'a compaction needs the deleted keys')
})

t.test('holds a hundred thousand keys, inserted in any order or loaded', async (t) => {
  const COUNT = 100_000
  const numberOf = (key: Key): number => Number(key.slice(-6))
  const keyOf = (id: number): Key => names[id]!
  const names = Array.from(
    { length: COUNT },
    (_, i) => `/registry/pods/default/pod-${String(i).padStart(6, '0')}` as Key,
  )
  const scattered = names.map((_, i) => names[(i * 7919) % COUNT]!)
  const orders = { ascending: names, descending: names.toReversed(), scattered, loaded: undefined }
  for (const [name, order] of Object.entries(orders)) {
    const tree = new KeyTree({ keyOf, isLive: () => true, sinceOf: () => 1, existedAt: () => true })
    if (order === undefined) runStepsToEnd(tree.loadSteps(names.map(numberOf)))
    else for (const key of order) tree.add(key, numberOf(key))
    t.equal(tree.size, COUNT)
    t.ok(
      names.every((key) => tree.get(key) === numberOf(key)),
      `${name}: all are found`,
    )
    for (let i = 0; i < COUNT; i += 2) tree.remove(names[i]!)
    const left: number[] = []
    tree.walk('' as Key, OPEN_END, COUNT, (id) => left.push(id))
    t.ok(left.length === COUNT / 2 && left.every((id, i) => id === 2 * i + 1), `${name}: the others stay in order`)
  }
})
