// The ground truth of a run: every change of the store by revision, from the final watch from revision 1. Everything
// else in a history is compared with it.
import {
  inRange,
  type Action,
  type KvResponse,
  type KeyRange,
  type KeyValue,
  type Request,
  type Result,
} from '../history.ts'
import { violation, type Violation } from './violation.ts'

/** An empty store is at revision 1; the first change makes revision 2. */
export const FIRST_REVISION = 1

export interface Change {
  readonly type: 'put' | 'delete'
  /** The new pair. A delete has a tombstone, in which only key and modRevision are set. */
  readonly kv: KeyValue
}

/** Outcome of a request on a known state. */
export interface Outcome {
  readonly changes: readonly Change[]
  readonly succeeded: boolean
  readonly results: readonly Result[]
}

export class Truth {
  /** The revision before the first change. */
  readonly firstRevision: number
  /** The newest revision. */
  readonly revision: number
  readonly #changes = new Map<number, Change[]>()
  /** Changes by key, oldest first. */
  readonly #keys = new Map<string, Change[]>()
  readonly #sortedKeys: readonly string[]
  readonly #revisionsOfValue = new Map<string, number[]>()

  /** `changes` are ordered by revision. Those up to `firstRevision` are the keys that exist at that revision. */
  constructor(changes: readonly Change[], firstRevision = FIRST_REVISION) {
    this.firstRevision = firstRevision
    for (const change of changes) {
      pushTo(this.#changes, change.kv.modRevision, change)
      pushTo(this.#keys, change.kv.key, change)
      if (change.type === 'put') {
        const revisions = this.#revisionsOfValue.get(change.kv.value) ?? []
        if (revisions.at(-1) !== change.kv.modRevision) revisions.push(change.kv.modRevision)
        this.#revisionsOfValue.set(change.kv.value, revisions)
      }
    }
    this.#sortedKeys = [...this.#keys.keys()].sort()
    this.revision = Math.max(firstRevision, changes.at(-1)?.kv.modRevision ?? 0)
  }

  changesAt(revision: number): readonly Change[] {
    return this.#changes.get(revision) ?? []
  }

  /** Returns the revisions that put this value, oldest first. */
  revisionsOf(value: string): readonly number[] {
    return this.#revisionsOfValue.get(value) ?? []
  }

  /** Returns a key at a revision. */
  at(key: string, revision: number): KeyValue | undefined {
    const changes = this.#keys.get(key) ?? []
    let lo = 0
    let hi = changes.length
    while (lo < hi) {
      const middle = (lo + hi) >> 1
      if (changes[middle]!.kv.modRevision <= revision) lo = middle + 1
      else hi = middle
    }
    const newest = changes[lo - 1]
    return newest?.type === 'put' ? newest.kv : undefined
  }

  /** Returns the keys of the range at a revision, in key order. */
  range(range: KeyRange, revision: number): KeyValue[] {
    return this.#keysIn(range)
      .map((key) => this.at(key, revision))
      .filter((kv) => kv !== undefined)
  }

  /** Returns the keys that a range ever had, in order. */
  #keysIn(range: KeyRange): string[] {
    return range.end === undefined ? [range.key] : this.#sortedKeys.filter((key) => inRange(range, key))
  }

  /** Executes `request` on the state at `revision`: its changes get the next revision. */
  execute(request: Request, revision: number): Outcome {
    const { compare } = request
    const succeeded =
      compare === undefined || (this.at(compare.key, revision)?.modRevision ?? 0) === compare.modRevision
    const changes: Change[] = []
    const results = (succeeded ? request.then : request.otherwise).map((action) => this.#act(action, revision, changes))
    return { changes, succeeded, results }
  }

  /** Executes one action, which sees the earlier ones of its request. */
  #act(action: Action, revision: number, changes: Change[]): Result {
    const current = (key: string): KeyValue | undefined => {
      const own = changes.findLast(({ kv }) => kv.key === key)
      if (own === undefined) return this.at(key, revision)
      return own.type === 'put' ? own.kv : undefined
    }
    const currentIn = (range: KeyRange): KeyValue[] => {
      const own = changes.map(({ kv }) => kv.key).filter((key) => inRange(range, key))
      const keys = [...new Set([...this.#keysIn(range), ...own])].sort()
      return keys.map(current).filter((kv) => kv !== undefined)
    }
    switch (action.type) {
      case 'get':
        return action.revision === 0 ? currentIn(action) : this.range(action, action.revision)
      case 'put': {
        const before = current(action.key)
        const modRevision = revision + 1
        const createRevision = before?.createRevision ?? modRevision
        const version = (before?.version ?? 0) + 1
        const kv = { key: action.key, value: action.value, createRevision, modRevision, version }
        const lease = action.lease === 'kept' ? before?.lease : action.lease
        changes.push({ type: 'put', kv: lease === undefined ? kv : { ...kv, lease } })
        return before === undefined || action.isBlind === true ? [] : [before]
      }
      case 'delete': {
        const before = currentIn(action)
        for (const { key } of before) changes.push({ type: 'delete', kv: tombstone(key, revision + 1) })
        return before
      }
    }
  }
}

export const tombstone = (key: string, modRevision: number): KeyValue => ({
  key,
  value: '',
  createRevision: 0,
  modRevision,
  version: 0,
})

/** Checks that a store can have produced these events: no gaps, correct versions, no delete of a missing key. */
export const checkTruth = (changes: readonly Change[], firstRevision = FIRST_REVISION): Violation[] => {
  const violations: Violation[] = []
  const alive = new Map<string, KeyValue>()
  let revision = firstRevision
  for (const { type, kv } of changes) {
    if (kv.modRevision <= firstRevision && revision === firstRevision && firstRevision > FIRST_REVISION) {
      alive.set(kv.key, kv)
      continue
    }
    if (kv.modRevision !== revision && kv.modRevision !== revision + 1)
      violations.push(violation('truth', `the final watch has revision ${kv.modRevision} after ${revision}`))
    revision = kv.modRevision
    const before = alive.get(kv.key)
    if (type === 'delete') {
      if (before === undefined) violations.push(violation('truth', `revision ${revision} deletes absent ${kv.key}`))
      alive.delete(kv.key)
      continue
    }
    const expected = { ...kv, createRevision: before?.createRevision ?? revision, version: (before?.version ?? 0) + 1 }
    if (!sameKv(kv, expected))
      violations.push(violation('truth', `revision ${revision}: ${describeKv(kv)}, expected ${describeKv(expected)}`))
    alive.set(kv.key, kv)
  }
  return violations
}

export const sameKv = (a: KeyValue, b: KeyValue): boolean =>
  a.key === b.key &&
  a.value === b.value &&
  a.createRevision === b.createRevision &&
  a.modRevision === b.modRevision &&
  a.version === b.version &&
  a.lease === b.lease

export const sameChanges = (a: readonly Change[], b: readonly Change[]): boolean =>
  a.length === b.length && a.every(({ type, kv }, i) => type === b[i]!.type && sameKv(kv, b[i]!.kv))

export const sameAnswer = (a: Omit<KvResponse, 'revision'>, b: Omit<KvResponse, 'revision'>): boolean =>
  a.succeeded === b.succeeded &&
  a.results.length === b.results.length &&
  a.results.every((result, i) => sameResult(result, b.results[i]!))

const sameResult = (a: Result, b: Result): boolean => a.length === b.length && a.every((kv, i) => sameKv(kv, b[i]!))

export const describeKv = ({ key, value, createRevision, modRevision, version, lease }: KeyValue): string =>
  `${key}=${value} (create ${createRevision}, mod ${modRevision}, version ${version}${lease ? `, lease ${lease}` : ''})`

export const describeChanges = (changes: readonly Change[]): string =>
  changes.length === 0
    ? 'nothing'
    : changes.map(({ type, kv }) => (type === 'put' ? `put ${describeKv(kv)}` : `delete ${kv.key}`)).join(', ')

const describeResult = (result: Result): string => `[${result.map(describeKv).join(', ')}]`

export const describeAnswer = ({ succeeded, results }: Omit<KvResponse, 'revision'>): string =>
  `${succeeded ? '' : 'compare failed, '}${results.map(describeResult).join(' ')}`

const pushTo = <K, V>(map: Map<K, V[]>, key: K, value: V): void => {
  const list = map.get(key)
  if (list === undefined) map.set(key, [value])
  else list.push(value)
}
