// Saves what is readable in a corrupt data directory as a snapshot, and lists what is lost. Changes no file in it.
//
//   read     checks every record of the store; a corrupt one is repaired, or its values are marked as lost
//   replay   applies the rest of the log. A log that still has its first entry replaces a corrupt store as a whole.
//   list     names the keys with marked values
//   close    turns authentication on if it may have been lost (closed-auth.ts)
//   write    a key whose newest value is lost gets a tombstone at that revision, so that no older value comes back
//
// Memory holds the key index and the end of the log, as in a member, and one value file.

import { randomBytes } from 'node:crypto'
import { BcryptHasher, type PasswordHasher } from '../../../core/auth/index.ts'
import { type Index, type Key, NO_INDEX, keyOf } from '../../../base/index.ts'
import type { SecretKey } from '../../../storage/encryption/index.ts'
import {
  type Backend,
  type Clock,
  type DatabaseBucket,
  type FileSystem,
  type RecoveredLog,
  replaceFile,
} from '../../../env/index.ts'
import { asCompletedStore, databaseBuckets, receivedPointOf } from '../../../member/index.ts'
import { readMainRevision, scanRevisions } from '../../../core/mvcc/index.ts'
import { encodeTombstone, keyOfKeyValue, type raftpb } from '../../../proto/index.ts'
import {
  type LeafRow,
  type SalvagedStore,
  encodeRevisionKey,
  planSnapshotFile,
  salvageLog,
  visitEntries,
} from '../../../storage/index.ts'
import { asSnapshotStream, outputSnapshot } from '../save.ts'
import { type MemberFiles, type StoppedMember, openStopped } from '../stopped-member.ts'
import { type AuthLosses, closeAuth, closeBeforeReplay, needsClosing } from './closed-auth.ts'
import { NO_POINT, continues, pointOf } from './readable-store.ts'
import { type SalvageReplayResult, replay } from './replay.ts'
import { loggedOperationsOf } from './requests.ts'
import { type Corruption, SalvagedRows } from './salvaged-rows.ts'

export interface SalvageOptions {
  readonly fs: FileSystem
  readonly clock: Clock
  readonly dataDir: string
  readonly walDir: string
  readonly keys: readonly SecretKey[]
  /** The snapshot to write. It is never encrypted. */
  readonly path: string
  readonly onFinding: (finding: SalvageFinding) => void
  /** Opens the store's catalogue database in place of LevelDB, for tests. */
  readonly openCatalogue?: (directory: string) => Promise<Backend>
  /** Replaces bcrypt, for simulations. */
  readonly hasher?: Pick<PasswordHasher, 'hash'>
}

export type SalvageFinding =
  | Corruption
  /** The value of a revision is lost. `lost`: the key's newest, so the key is deleted. `history`: an earlier one. */
  | { readonly kind: 'lost' | 'history'; readonly revision: number; readonly key: Key }
  /** Revisions of which nothing is known. */
  | { readonly kind: 'missing'; readonly from: number; readonly to: number }
  /** An entry that was left out may have changed this key, or the range up to `end`. */
  | { readonly kind: 'unapplied'; readonly index: Index; readonly key: Key; readonly end: Key | undefined }

export interface SalvageResult {
  readonly revision: number
  readonly sizeBytes: number
  /** Number of findings of each kind. */
  readonly lost: number
  readonly history: number
  /** Warnings for the operator about losses that the findings cannot list key by key. */
  readonly doubts: readonly string[]
}

interface State {
  readonly rows: SalvagedRows
  readonly log: RecoveredLog<raftpb.Entry> | undefined
  readonly corruptions: readonly Corruption[]
  readonly doubts: readonly string[]
  readonly losses: Omit<AuthLosses, 'appliedIndex'>
}

const BCRYPT_COST = 10
const PASSWORD_BYTES = 16
const NO_LOSSES = { isUnknown: false, lacksUsers: false, lacksEntries: false }
const ANY_KEY = 'any key may be missing or have an older value, and deleted keys may be back'

/** @throws KeyRefused, OriginMismatch, FileLocked while the member runs, Error if nothing is readable */
export async function salvageDataDir(options: SalvageOptions): Promise<SalvageResult> {
  await using member = await openStopped(options.dataDir, { ...options, access: 'salvage' })
  const { state, replayed } = await bestState(member)
  const counts = await listLosses(state, replayed, options.onFinding)
  const { appliedIndex, unapplied } = replayed
  const losses = { ...state.losses, appliedIndex, lacksEntries: state.losses.lacksEntries || unapplied.length > 0 }
  const isClosed = await needsClosing(state.rows, losses, member)
  const password = randomBytes(PASSWORD_BYTES).toString('hex')
  if (isClosed) await closeAuth(state.rows, await (options.hasher ?? new BcryptHasher(BCRYPT_COST)).hash(password))
  const buckets = databaseBuckets(state.rows).map((bucket) =>
    bucket.name === 'key' ? withoutLost(state.rows, replayed) : bucket,
  )
  const { sizeBytes } = await outputSnapshot(
    options.fs,
    options.path,
    asSnapshotStream(await planSnapshotFile(buckets)),
  )
  const doubts = [...state.doubts, ...replayed.doubts]
  if (isClosed) {
    // The password is not printed, since the findings are kept and passed on.
    const file = `${options.path}.password`
    await replaceFile(options.fs, file, Buffer.from(`${password}\n`))
    doubts.push(`the cluster may have had users, so authentication is on; the new password of root is in ${file}`)
  }
  return { revision: replayed.store.revision, sizeBytes, ...counts, doubts }
}

async function bestState(
  member: StoppedMember<SalvagedStore>,
): Promise<{ state: State; replayed: SalvageReplayResult }> {
  const { fs, clock, memberDir, walDir, snapDir, current: store } = member
  const withReplay = async (state: State) => ({ state, replayed: await replay(state.rows, state.log, clock) })
  const state = store && (await readStore(member, store))
  if (state?.doubts.length === 0 && state.corruptions.every(({ kind }) => kind === 'repaired')) return withReplay(state)
  const { log, corruption } = await salvageLog(fs, walDir, snapDir, NO_INDEX)
  const applied = store === undefined || store.others instanceof Error ? NO_INDEX : pointOf(store.others).index
  if (log !== undefined && corruption === undefined && continues(log, NO_POINT) && log.entries.length >= applied) {
    const where = `${memberDir}: the store, from the whole log`
    const hardState = { ...log.hardState, commit: Math.max(log.hardState.commit, applied) as Index }
    const whole = await withReplay({
      rows: new SalvagedRows(),
      log: { ...log, hardState },
      corruptions: [{ kind: 'repaired', where }],
      doubts: [],
      losses: NO_LOSSES,
    })
    // The log may be an old copy. If the store's applied index is lost, only comparing revisions can show that. Each
    // unapplied entry would add at most one revision.
    const reached = whole.replayed.store.revision + whole.replayed.unapplied.length
    if (state === undefined || reached >= (await lastRevisionIn(state.rows))) return whole
    const doubt = `the log in ${walDir} ends before the store: if the member has another --wal-dir, repeat with that`
    return withReplay({ ...state, doubts: [...state.doubts, doubt] })
  }
  if (state === undefined) throw new Error(`${memberDir}: no store of quorate`)
  return withReplay(state)
}

async function lastRevisionIn(rows: SalvagedRows): Promise<number> {
  let last = 0
  for await (const slice of scanRevisions(rows)) for (const { key } of slice) last = readMainRevision(key, 0)
  return last
}

async function readStore({ fs, walDir, snapDir }: MemberFiles, store: SalvagedStore): Promise<State> {
  const { others } = store
  const rows = new SalvagedRows()
  const corruptions = await rows.takeRevisions(store.rows(), (visit) =>
    visitEntries(fs, walDir, (entry) => loggedOperationsOf(entry)?.puts.forEach(visit)),
  )
  if (others instanceof Error) {
    const doubts = [`${others.message}: leases, users, roles and the last writes are lost; ${ANY_KEY}`]
    return { rows, log: undefined, corruptions, doubts, losses: { ...NO_LOSSES, isUnknown: true } }
  }
  const doubts = corruptions.some(({ kind }) => kind === 'unknown')
    ? [`records are lost together with their index, so their keys are unknown: ${ANY_KEY}`]
    : []
  await rows.takeOthers(receivedPointOf(others) === undefined ? others : asCompletedStore(others))
  doubts.push(...doubtsOfLostRows(store))
  const damaged = new Set(store.lostRows.values())
  const isUnknown = await closeBeforeReplay(rows, damaged)
  const point = pointOf(others)
  const { log, corruption } = await salvageLog(fs, walDir, snapDir, point.index)
  const isContinued = log !== undefined && continues(log, point)
  const lacksEntries = corruption !== undefined || !isContinued
  if (lacksEntries) {
    const cause = corruption?.message ?? `${walDir} does not continue the store, which ends with entry ${point.index}`
    doubts.push(`${cause}: the last writes may be missing, and their keys are unknown`)
  }
  const losses = { isUnknown, lacksUsers: damaged.has('authUsers'), lacksEntries }
  return { rows, log: isContinued ? log : undefined, corruptions, doubts, losses }
}

/** Describes the rows that were left out. */
const doubtsOfLostRows = ({ lostRows }: SalvagedStore): string[] =>
  [...lostRows].map(([message, bucket]) => {
    const effect = bucket === 'lease' ? 'the keys of that lease do not expire' : 'check users and roles'
    return `${message}: a corrupt row is left out; ${effect}, and the last writes may be missing`
  })

async function listLosses(
  { rows, corruptions }: State,
  { store, unapplied }: SalvageReplayResult,
  report: (finding: SalvageFinding) => void,
): Promise<Pick<SalvageResult, 'lost' | 'history'>> {
  const counts = { lost: 0, history: 0 }
  let last: Corruption | undefined
  for (const one of corruptions) {
    if (one.where !== last?.where || one.kind !== last.kind) report(one)
    last = one
  }
  const hasUnknown = corruptions.some(({ kind }) => kind === 'unknown')
  // Every revision after the last compaction has a row.
  let expected = Math.max(store.compactRevision, 1) + 1
  for await (const slice of scanRevisions(rows)) {
    for (const row of slice) {
      const revision = readMainRevision(row.key, 0)
      if (hasUnknown && revision > expected) report({ kind: 'missing', from: expected, to: revision - 1 })
      expected = Math.max(expected, revision + 1)
      if (!rows.isLost(row.value)) continue
      const kind = tombstoneKeyFor(row, store) === undefined ? 'history' : 'lost'
      counts[kind]++
      report({ kind, revision, key: keyOfKeyValue(row.value) })
    }
  }
  for (const entry of unapplied) {
    const { puts, deletes } = loggedOperationsOf(entry)!
    for (const { key, rangeEnd } of [...puts.map(({ key }) => ({ key, rangeEnd: undefined })), ...deletes]) {
      const end = rangeEnd === undefined || rangeEnd.length === 0 ? undefined : keyOf(rangeEnd)
      report({ kind: 'unapplied', index: entry.index, key: keyOf(key), end })
    }
  }
  return counts
}

/** If this put is its key's newest change, returns the row key of a tombstone at the same revision. */
function tombstoneKeyFor({ key, value }: LeafRow, store: SalvageReplayResult['store']): Uint8Array | undefined {
  const newest = store.lookup(keyOfKeyValue(value))
  const isNewest = newest !== undefined && Buffer.compare(encodeRevisionKey(newest.mod, newest.sub, false), key) === 0
  return isNewest ? encodeRevisionKey(newest.mod, newest.sub, true) : undefined
}

const withoutLost = (rows: SalvagedRows, { store }: SalvageReplayResult): DatabaseBucket => ({
  name: 'key',
  rows: async function* () {
    for await (const slice of scanRevisions(rows)) {
      yield slice.flatMap((row) => {
        if (!rows.isLost(row.value)) return row
        const key = tombstoneKeyFor(row, store)
        return key === undefined ? [] : { key, value: encodeTombstone(keyOfKeyValue(row.value)) }
      })
    }
  },
})
