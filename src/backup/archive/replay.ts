// Tests an archive by restoring it: a snapshot plus the changes after it must equal the timeline's next snapshot. This
// finds bugs of the archiver, which checksums cannot. The newest state has no next snapshot, so it is only read.
//
// Only existing keys are compared, since compactions and the TTLs of leases differ harmlessly. Both sides are compacted
// by the code that restores, and then yield their keys in the order of their revisions.

import { equalBytes, errorText, printableKey, readOnly } from '../../base/index.ts'
import { KeyValueView } from '../../proto/index.ts'
import { decodeRevisionRow, planSnapshotFile } from '../../storage/index.ts'
import type { VerifyFinding, StoredState } from '../snapshot/index.ts'
import type { Archive } from './archive.ts'
import type { FullSnapshotFile, Timeline } from './names.ts'
import { findCoveringLogs, isoTime } from './point-in-time.ts'
import { openPointInTime, openMergedState, type MergedStateOptions } from './restore.ts'
import type { ArchiveFile, ArchiveSource } from './store.ts'

/** Longer keys are cut in messages. */
const SHOWN_KEY_BYTES_MAX = 512

export interface ReplayOptions {
  readonly archive: Archive
  /** Names of the files that `verifyArchive` has rejected. */
  readonly unreadable: ReadonlySet<string>
  /** Returns the source from which one replay reads these files. The first snapshot is its base. */
  sourceFor(fulls: readonly FullSnapshotFile[], logs: readonly ArchiveFile[]): ArchiveSource
}

/**
 * Yields a finding for each snapshot, and for the newest state of each timeline. If there is nothing to compare, the
 * finding's `skipped` field says why. Like a restore, a replay skips an unreadable snapshot.
 */
export async function* replayArchive(options: ReplayOptions): AsyncGenerator<VerifyFinding, void, undefined> {
  const { archive, unreadable } = options
  for (const timeline of archive.timelines) {
    const { id, fulls } = timeline
    if (fulls.length === 0) yield skipped(`replay of span ${id}`, 'it has no snapshot')
    for (const [i, base] of fulls.entries()) {
      const part = `replay from ${base.name}`
      const next = fulls.find(({ name }, at) => at > i && !unreadable.has(name))
      if (unreadable.has(base.name)) yield skipped(part, 'the snapshot cannot be read')
      else if (next === undefined)
        yield skipped(part, `no readable snapshot follows the log after revision ${base.revision}`)
      else yield { part, ...(await replay(options, timeline, base, next).catch(failed(archive, base, 'not compared'))) }
    }
    if (fulls.length === 0) continue
    const newest = await readNewest(options, timeline).catch(failed(archive, fulls.at(-1)!, 'not restored'))
    yield { part: `replay of the newest state of span ${id}`, ...newest }
  }
  if (archive.timelines.length > 0 && archive.timelines.every(({ fulls }) => fulls.length === 0))
    yield { part: 'replay of the newest state', facts: {}, problem: 'not restored: no span has a full snapshot' }
}

type Outcome = Omit<VerifyFinding, 'part'>

const skipped = (part: string, reason: string): VerifyFinding => ({
  part,
  facts: { skipped: reason },
  problem: undefined,
})

/**
 * Turns the error of a replay into its result. It counts as skipped if a running archiver has pruned `base` meanwhile.
 */
const failed =
  ({ store }: Archive, base: FullSnapshotFile, verdict: string) =>
  async (error: unknown): Promise<Outcome> => {
    const files = await store.list().catch(() => [base])
    return files.length === 0 || files.some(({ name }) => name === base.name)
      ? { facts: {}, problem: `${verdict}: ${errorText(error)}` }
      : { facts: { skipped: 'the snapshot was removed meanwhile' }, problem: undefined }
  }

const readNewest = async ({ archive, sourceFor }: ReplayOptions, timeline: Timeline): Promise<Outcome> => {
  const { revision, state, close } = await openPointInTime({
    archive,
    target: { kind: 'newest' },
    timeline: timeline.id,
    bumpRevision: 0,
    sourceFor,
    // `verifyArchive` has already reported a corrupt snapshot.
    onCorruption: () => undefined,
  })
  try {
    // Generate and discard the file that a restore would write, since only that checks all rows.
    for await (const _ of (await planSnapshotFile(state.buckets)).chunks()) continue
  } finally {
    await close()
  }
  const time = isoTime((await archive.endOf(timeline)).timeMs)
  const authentication = state.isAuthEnabled ? 'on' : 'off'
  return { facts: { revision, time, 'live keys': state.keys, authentication }, problem: undefined }
}

const replay = async (
  options: ReplayOptions,
  timeline: Timeline,
  base: FullSnapshotFile,
  next: FullSnapshotFile,
): Promise<Outcome> => {
  const { revision } = next
  const logRanges = await findCoveringLogs(options.archive, timeline, base, revision)
  const logs = logRanges.map(({ log }) => log)
  const source = options.sourceFor([base, next], logs)
  const live: MergedStateOptions = {
    revision,
    leases: undefined,
    ttlOf: () => undefined,
    historyBytesMax: 0,
    bumpRevision: 0,
  }
  await using restored = readOnly(await openMergedState(source, base, logRanges, live))
  await using saved = readOnly(await openMergedState(source, next, [], live))
  const difference = await firstDifference(restored.state, saved.state)
  return difference === undefined
    ? { facts: { from: base.revision, to: revision, compared: saved.state.keys }, problem: undefined }
    : { facts: {}, problem: `does not give ${next.name}: ${difference}. ${adviceFor(base, next)}` }
}

const adviceFor = ({ revision: from }: FullSnapshotFile, { revision: to }: FullSnapshotFile): string =>
  (from === to
    ? 'One of these snapshots is wrong, and a restore uses the later one. '
    : `Revisions up to ${from} and from ${to} on are restored without this part of the log; avoid any in between. `) +
  'Save a new snapshot of the cluster, and check the version and the endpoints of the archiver'

const firstDifference = async (restored: StoredState, saved: StoredState): Promise<string | undefined> => {
  const suspects = await firstUnequal(restored, saved)
  if (suspects.length === 0) return undefined
  // If one side lacks a key, its row at that position is the next key, which may be correct. So look up both keys.
  for (const suspect of suspects) {
    const key = suspect.keyBytes()
    const difference = differenceOf(await find(restored, key), await find(saved, key))
    if (difference === undefined) continue
    const cut = key.length > SHOWN_KEY_BYTES_MAX ? '...' : ''
    return `key ${printableKey(key.subarray(0, SHOWN_KEY_BYTES_MAX))}${cut} ${difference}`
  }
  return `the changes of revision ${suspects[0]!.modRevision} are in another order`
}

/** Returns the first keys that differ at the same position, the older one first. */
const firstUnequal = async (restored: StoredState, saved: StoredState): Promise<KeyValueView[]> => {
  const [ours, theirs] = [liveKeys(restored), liveKeys(saved)]
  try {
    for (;;) {
      const [{ value: a }, { value: b }] = [await ours.next(), await theirs.next()]
      if (a !== undefined && b !== undefined && isSame(a, b)) continue
      return [a, b].filter((view) => view !== undefined).sort((x, y) => x.modRevision - y.modRevision)
    }
  } finally {
    await Promise.all([ours.return(undefined), theirs.return(undefined)])
  }
}

const isSame = (a: KeyValueView, b: KeyValueView): boolean =>
  equalBytes(a.bytes, b.bytes) || (equalBytes(a.keyBytes(), b.keyBytes()) && differenceOf(a, b) === undefined)

/** Describes how one key differs. It never shows a value, which may be a secret. */
const differenceOf = (restored: KeyValueView | undefined, saved: KeyValueView | undefined): string | undefined => {
  if (restored === undefined) return 'is in the snapshot, but is not restored'
  if (saved === undefined) return 'is restored, but is not in the snapshot'
  for (const [name, read] of FIELDS) {
    if (read(restored) !== read(saved)) return `is restored with ${name} ${read(restored)} instead of ${read(saved)}`
  }
  return equalBytes(restored.valueBytes(), saved.valueBytes()) ? undefined : 'is restored with another value'
}

const FIELDS: readonly (readonly [string, (view: KeyValueView) => number | string])[] = [
  ['mod revision', (view) => view.modRevision],
  ['create revision', (view) => view.createRevision],
  ['version', (view) => view.version],
  ['lease', (view) => view.lease.toString(16)],
]

const find = async (state: StoredState, key: Uint8Array): Promise<KeyValueView | undefined> => {
  for await (const view of liveKeys(state)) if (equalBytes(view.keyBytes(), key)) return view
  return undefined
}

/** Yields the keys of a compacted state. The view is borrowed until the next one is requested. */
async function* liveKeys({ buckets }: StoredState): AsyncGenerator<KeyValueView, undefined, undefined> {
  const view = new KeyValueView()
  for await (const rows of buckets.find(({ name }) => name === 'key')!.rows()) {
    for (const row of rows) {
      const { tombstone, keyValue } = decodeRevisionRow(row)
      if (!tombstone && keyValue.length > 0) yield view.load(keyValue)
    }
  }
}
