// Checks that a store can hold a witness.

import { drawRecordNumber } from '../../core/raft/index.js'
import type { Random, WitnessStore } from '../../env/index.js'

/**
 * Reports whether the store refuses writes whose condition is wrong. Some accept every write, and would let both
 * members claim. `name` is an object of this member's own.
 * @throws Error also if this member may not write
 */
export async function honoursConditions(
  store: WitnessStore,
  name: string,
  random: Random,
  signal: AbortSignal,
): Promise<boolean> {
  const write = (tag: string | undefined): Promise<boolean> =>
    store.swap(name, tag, Buffer.from(`${drawRecordNumber(random)}\n`), signal)
  const replace = async (): Promise<string | undefined> => {
    const object = await store.read(name, signal)
    if (await write(object?.tag)) return object?.tag
    throw new Error(`${store.url}/${name}: a write with the right condition was refused`)
  }
  // An invented ETag would not show a store whose ETags stay the same when the content changes.
  // The first write may only create the object, and then leaves no outdated ETag.
  const oldTag = (await replace()) ?? (await replace())
  return !(await write(undefined)) && !(await write(oldTag))
}
