// A model of the key-value store: applies the changes of one revision after the other and predicts their events.
import type { Event, KeyValue } from '../support/messages.ts'

/** A change of one key. Values have unique ids, so that each event identifies its write. */
export interface Change {
  readonly key: string
  /** Id of the new value; undefined deletes the key. */
  readonly valueId: string | undefined
  /** Decimal; '0' for none. */
  readonly lease: string
}

export interface LiveKey {
  readonly valueId: string
  readonly lease: string
  readonly create: number
  readonly mod: number
  readonly version: number
}

/** Value ids end in `/<size>;`, so that the whole value can be derived from its id. */
export const valueBytes = (valueId: string): Buffer =>
  Buffer.alloc(Number(valueId.slice(valueId.indexOf('/') + 1, -1)), valueId)

/** @throws when `value` does not match its id exactly. */
const valueIdOf = (value: Buffer): string => {
  const valueId = value.toString('latin1', 0, value.indexOf(';') + 1)
  if (!valueId.includes('/') || !valueBytes(valueId).equals(value)) throw new Error(`damaged value ${valueId}`)
  return valueId
}

/** Formats one event or key for comparisons. */
export const describeKv = (kv: KeyValue): string =>
  describe(kv.key.toString('latin1'), {
    valueId: valueIdOf(kv.value),
    lease: kv.lease,
    create: Number(kv.create_revision),
    mod: Number(kv.mod_revision),
    version: Number(kv.version),
  })

export const describeEvent = ({ type, kv }: Event): string =>
  type === 0 ? describeKv(kv) : describeDeletion(kv.key.toString('latin1'), Number(kv.mod_revision))

const describe = (key: string, { valueId, lease, create, mod, version }: LiveKey): string =>
  `${key}=${valueId} lease ${lease} create ${create} mod ${mod} version ${version}`

const describeDeletion = (key: string, mod: number): string => `${key} deleted at ${mod}`

export class Model {
  readonly live = new Map<string, LiveKey>()

  keysOfLease(lease: string): string[] {
    return [...this.live.keys()].filter((key) => this.live.get(key)?.lease === lease).sort()
  }

  /** Applies `changes` as one revision and returns the expected events. */
  apply(revision: number, changes: readonly Change[]): string[] {
    const events: string[] = []
    for (const { key, valueId, lease } of changes) {
      const before = this.live.get(key)
      if (valueId === undefined) {
        if (this.live.delete(key)) events.push(describeDeletion(key, revision))
        continue
      }
      const after: LiveKey = {
        valueId,
        lease,
        create: before?.create ?? revision,
        mod: revision,
        version: (before?.version ?? 0) + 1,
      }
      this.live.set(key, after)
      events.push(describe(key, after))
    }
    return events
  }

  /** Returns all keys in key order, formatted by `describeKv`. */
  describe(): string[] {
    return [...this.live.keys()].sort().map((key) => describe(key, this.live.get(key)!))
  }
}
