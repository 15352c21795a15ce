// Divides a member's disk between the work that writes to it (docs/internals/storage.md).
//
// Each use may take the available space, which is the free space and the reserve file, except for what it leaves to
// more urgent uses. Applying an entry has no row: it is never refused, and takes what the others have left.

const KIB = 1024
const MIB = 1024 * KIB
const UNIT_BYTES = { min: 64 * KIB, max: 64 * MIB }
/** Four segments of etcd's log. */
const ETCD_LOG_BYTES = 256_000_000

export interface DiskSizes {
  /** Free space and reserve file. */
  readonly availableBytes: number
  readonly unitBytes: number
  /** Part of the reserve for the log, compaction, defragmentation and a start. */
  readonly workBytes: number
  /** Part of the reserve for the tombstones of all live keys. */
  readonly tombstoneBytes: number
}

/** Returns the size of the member's largest files. Thresholds are multiples of it, so that they fit small disks too. */
export const diskUnitBytes = (totalBytes: number): number =>
  Math.max(1, Math.floor(Math.min(UNIT_BYTES.max, totalBytes / 32) / UNIT_BYTES.min)) * UNIT_BYTES.min

/** A defragmentation copies one file of the store at most, and little data has small files. */
export function workBytesFor(dataBytes: number, unitBytes: number): number {
  const step = Math.min(MIB, unitBytes)
  return Math.min(2 * unitBytes, Math.max(1, Math.floor(dataBytes / step)) * step)
}

/** Returns the space for the writes that are in flight when the headroom is used up. */
export const marginBytesOf = ({ unitBytes }: Pick<DiskSizes, 'unitBytes'>): number => unitBytes / 2

/** Returns the end of the reserve, for small writes only: deletions in the log, and the repairs of a start. */
export const restBytesOf = ({ workBytes }: DiskSizes): number => workBytes / 8

/** Copies of a key in the store: in the value file and in its index. An encrypted record repeats its index entry. */
export const KEY_COPIES = { plain: 2, encrypted: 3 } as const

/** Returns the most space that a write takes: in the log, in the store, and for the tombstones of its keys. */
export const writeBytesOf = (keyBytes: number, valueBytes: number): number =>
  (1 + 2 * KEY_COPIES.encrypted) * keyBytes + 2 * valueBytes

/** For each use the disk space that one of its bytes may take, and the space that it leaves. */
export const DISK_USES = {
  /** A refresh of etcd's database. The member can do without that file. */
  etcdDatabase: { growth: 1, leaves: (sizes: DiskSizes) => sizes.workBytes + sizes.tombstoneBytes + ETCD_LOG_BYTES },
  /** Proposals that add data. */
  data: {
    growth: writeBytesOf(1, 0),
    leaves: (sizes: DiskSizes) => sizes.workBytes + sizes.tombstoneBytes + marginBytesOf(sizes),
  },
  /**
   * A step of a compaction or a defragmentation. It leaves an eighth of a unit to the log and to commits. It gets its
   * part of the reserve even if that of the tombstones is incomplete, because it frees more than it takes.
   */
  upkeep: {
    growth: 1 + KEY_COPIES.encrypted,
    leaves: (sizes: DiskSizes) =>
      restBytesOf(sizes) +
      sizes.unitBytes / 8 +
      Math.min(sizes.tombstoneBytes, Math.max(0, sizes.availableBytes - sizes.workBytes)),
  },
  /**
   * Tombstones, which leave space to the compaction that follows. Those of all keys fit, unless the disk filled before
   * their part of the reserve was written.
   */
  deletion: { growth: 1, leaves: (sizes: DiskSizes) => sizes.workBytes / 2 },
  /** Entries that a member has missed. They leave space to the deletions and compactions among them. */
  replay: {
    growth: 1 + KEY_COPIES.encrypted,
    leaves: (sizes: DiskSizes) => sizes.workBytes / 2 + sizes.tombstoneBytes,
  },
  /** An arriving snapshot. It replaces the keys for which tombstones are reserved. */
  snapshot: { growth: KEY_COPIES.encrypted, leaves: restBytesOf },
} as const

export type DiskUse = keyof typeof DISK_USES

/** Returns the space that `use` may take; negative when the disk lacks what it must leave. */
export const roomFor = (use: DiskUse, sizes: DiskSizes): number => sizes.availableBytes - DISK_USES[use].leaves(sizes)
