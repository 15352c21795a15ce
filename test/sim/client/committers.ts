// Programs that call `atomically`, and the check of their commits. Each call writes its own id, so the history tells
// how often it took effect: once after a success, at most once after an unknown outcome, and never after another
// failure.

import type { Atomic, EtcdClient } from '#src/index.ts'
import { type Scene, checkError, repeat } from './scene.ts'
import type { Written } from './truth.ts'

export const JOBS = 'commits/jobs/'
/** Prefix with more keys than a transaction may compare. */
export const STOCK = 'stock/'
const COUNTER = 'commits/counter'
const TOTAL = 'commits/total'

interface Call {
  readonly epoch: number
  outcome: 'success' | 'failure' | 'unknown'
}

export class Committers {
  readonly #scene: Scene
  /** Calls by id. */
  readonly #calls: Call[] = []

  constructor(scene: Scene) {
    this.#scene = scene
    scene.truth.listeners.push((change) => this.#onChange(change))
  }

  run(client: EtcdClient): Promise<void> {
    const scene = this.#scene
    const { random, truth } = scene
    return repeat(scene, 1200, async () => {
      const call: Call = { epoch: truth.epoch, outcome: 'unknown' }
      const id = this.#calls.push(call) - 1
      const change = random.pick(CHANGES)
      try {
        await client.atomically((store) => change(store, id), { timeoutMs: random.pick([300, 3000]) })
        call.outcome = 'success'
      } catch (error) {
        if (!/outcome .* unknown/.test(String(error))) call.outcome = 'failure'
        checkError(scene, 'atomically', error)
      }
      truth.count(`commits: ${call.outcome}`)
    })
  }

  /** Call it when no request is in flight. */
  check(): void {
    const { truth } = this.#scene
    const ids = truth.history.filter(isCommit).map(({ value }) => parseInt(value))
    this.#calls.forEach(({ epoch, outcome }, id) => {
      const times = ids.filter((each) => each === id).length
      if (times > 1) truth.violate(`a commit takes effect ${times} times`)
      if (times === 1 && outcome === 'failure') truth.violate('a commit takes effect, but is reported as failed')
      if (times === 0 && outcome === 'success' && epoch === truth.epoch) truth.violate('a successful commit is missing')
    })
  }

  /** Checks that a commit is based on the state right before it. */
  #onChange(change: Written): void {
    const { truth } = this.#scene
    if (!isCommit(change)) return
    const [id, read] = change.value.split(' ')
    if (this.#calls[Number(id)]!.epoch !== truth.epoch) return
    const isStale =
      (change.key === COUNTER && Number(read) !== (truth.pairs.get(COUNTER)?.modRevision ?? 0)) ||
      (change.key === TOTAL && Number(read) !== truth.below(STOCK).length)
    if (isStale) truth.violate(`a commit is based on a stale read: ${change.key}`)
  }
}

const isCommit = ({ type, key }: Written): boolean => type === 'put' && key.startsWith('commits/')

const CHANGES: readonly ((store: Atomic, id: number) => Promise<void> | void)[] = [
  async (store, id) => store.put(COUNTER, `${id} ${(await store.get(COUNTER))?.modRevision ?? 0}`),
  async (store, id) => store.put(TOTAL, `${id} ${(await store.getPrefix(STOCK)).length}`),
  // A consumer deletes jobs at once, so that the condition of this commit holds again.
  async (store, id) => {
    await store.get(`${JOBS}${id}`)
    store.put(`${JOBS}${id}`, `${id}`)
  },
  (store, id) => store.put(`${JOBS}${id}`, `${id}`),
]
