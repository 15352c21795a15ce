// The places from which `quorate undelete` takes former keys. Each yields them in batches.

import type { RecoveryTarget } from '../../../backup/archive/index.js'
import { equalBytes, prefixEndBytes } from '../../../base/index.js'
import { type mvccpb, quoratepb } from '../../../proto/index.js'
import type { FlagValues } from '../common/flags.js'
import { decodeKeyValue } from './etcdctl-output.js'
import { RangePages } from './pages.js'
import type { Session } from './session.js'

export interface ChosenKeys {
  readonly key: Uint8Array
  readonly isPrefix: boolean
}

export interface FormerKey {
  readonly key: Uint8Array
  /** Revision of its deletion, if that is known. */
  readonly deletedAt?: number
  /** Returns its last KeyValue; undefined if that is compacted. */
  read(): Promise<mvccpb.KeyValue | undefined>
}

export type FormerKeys = AsyncIterable<readonly FormerKey[]>

const known = (kv: mvccpb.KeyValue): FormerKey => ({ key: kv.key, read: () => Promise.resolve(kv) })

/** Yields the deleted keys that the member's index still has, with a deletion within `[first, last]`. */
export async function* deletedKeys(session: Session, selection: ChosenKeys, first: number, last: number): FormerKeys {
  const request = new quoratepb.KeysRequest()
  Object.assign(request, { prefix: selection.key, deletedOnly: true, limit: selection.isPrefix ? 1000 : 1 })
  do {
    const { entries, next, compactRevision } = await session.inspect(quoratepb.InspectService.methods.keys, request)
    yield entries
      .filter(({ key, modRevision }) => isSelected(selection, key) && first <= modRevision && modRevision <= last)
      .map(({ key, modRevision: deletedAt }) => ({
        key,
        deletedAt,
        read: async () =>
          deletedAt <= compactRevision
            ? undefined
            : (await session.range({ key, revision: deletedAt - 1 })).kvs.map(decodeKeyValue)[0],
      }))
    request.from = next
  } while (selection.isPrefix && request.from.length > 0)
}

/** Yields the keys that existed at `revision`. Any server can tell. */
export async function* keysAt(session: Session, { key, isPrefix }: ChosenKeys, revision: number): FormerKeys {
  const range = {
    key: key.length === 0 ? Uint8Array.of(0) : key,
    rangeEnd: isPrefix ? prefixEndBytes(key) : new Uint8Array(0),
  }
  const reader = new RangePages(session, range, revision)
  while (!reader.isDone) yield (await reader.next(false)).kvs.map((kv) => known(decodeKeyValue(kv)))
}

/** Yields the keys that existed at a point in time of the archive that `--from` names, in the order of their changes. */
export async function* archivedKeys(flags: FlagValues, selection: ChosenKeys, target: RecoveryTarget): FormerKeys {
  const { Archive, openPointInTime } = await import('../../../backup/archive/index.js')
  const { decodeRevisionRow } = await import('../../../storage/index.js')
  const { openSource } = await import('../backup/place.js')
  const point = await openPointInTime({
    archive: await Archive.open(await openSource(flags)),
    target,
    timeline: flags.text('span') || undefined,
    // Without history, the state has one row for each key.
    historyBytesMax: 0,
    bumpRevision: 0,
    onCorruption: ({ message }) => process.stderr.write(`Warning: using an older snapshot: ${message}\n`),
  })
  try {
    for await (const rows of point.state.buckets.find(({ name }) => name === 'key')!.rows()) {
      yield rows
        .map(decodeRevisionRow)
        .filter(({ tombstone, keyValue }) => !tombstone && keyValue.length > 0)
        .map(({ keyValue }) => decodeKeyValue(keyValue))
        .filter(({ key }) => isSelected(selection, key))
        .map(known)
    }
  } finally {
    await point.close()
  }
}

const isSelected = ({ key: wanted, isPrefix }: ChosenKeys, key: Uint8Array): boolean =>
  equalBytes(isPrefix ? key.subarray(0, wanted.length) : key, wanted)
