// Divides a member's disk between the work that writes to it (docs/internals/storage.md).
//
// The available space is the free space plus the reserve file. Each kind of work in `DISK_USES` may take all of it,
// except for an amount that it must leave to more urgent work. Applying an entry is not in that table: it is never
// refused, and takes what the others have left.

const KIB = 1024
const MIB = 1024 * KIB
const UNIT_BYTES = { min: 64 * KIB, max: 64 * MIB }
/** Four segments of etcd's log. */
const ETCD_LOG_BYTES = 256_000_000

export interface DiskSizes {
  /** Free space plus the size of the reserve file. */
  readonly availableBytes: number
  readonly unitBytes: number
  /** Part of the reserve for the log, compaction, defragmentation and a start. */
  readonly workBytes: number
  /** Part of the reserve for the tombstones of all live keys. */
  readonly tombstoneBytes: number
}

/** Returns the disk *unit*: the size of the member's largest files. Thresholds are in units, to fit small disks too. */
export const diskUnitBytes = (totalBytes: number): number =>
  Math.max(1, Math.floor(Math.min(UNIT_BYTES.max, totalBytes / 32) / UNIT_BYTES.min)) * UNIT_BYTES.min

/**
 * Returns `DiskSizes.workBytes`. A defragmentation copies at most one store file at a time, and a small store has small
 * files. So the result grows with the data, up to two units.
 */
export function maintenanceReserveBytes(dataBytes: number, unitBytes: number): number {
  const step = Math.min(MIB, unitBytes)
  return Math.min(2 * unitBytes, Math.max(1, Math.floor(dataBytes / step)) * step)
}

/** Returns a safety margin for the writes that are still in flight when the space for new data runs out. */
export const inFlightMarginBytes = ({ unitBytes }: Pick<DiskSizes, 'unitBytes'>): number => unitBytes / 2

/**
 * Returns the last part of the reserve, which only small writes may use: logging deletions, and repairs at start-up.
 */
export const lastResortReserveBytes = ({ workBytes }: DiskSizes): number => workBytes / 8

/**
 * How often the store writes a key: in the value file and in its index. An encrypted record repeats its index entry.
 */
export const KEY_COPIES = { plain: 2, encrypted: 3 } as const

/** Returns the most space that a write takes: in the log, in the store, and for the tombstones of its keys. */
export const maxDiskBytesOfWrite = (keyBytes: number, valueBytes: number): number =>
  (1 + 2 * KEY_COPIES.encrypted) * keyBytes + 2 * valueBytes

/**
 * Kinds of work that write. `growth` is the most disk space per byte; `leaves` is the space that must stay available.
 */
export const DISK_USES = {
  /** Refreshing the bbolt file that is kept for etcd. The member does not need it, so it leaves the most space. */
  etcdDatabase: { growth: 1, leaves: (sizes: DiskSizes) => sizes.workBytes + sizes.tombstoneBytes + ETCD_LOG_BYTES },
  /** Proposals that add data. */
  data: {
    growth: maxDiskBytesOfWrite(1, 0),
    leaves: (sizes: DiskSizes) => sizes.workBytes + sizes.tombstoneBytes + inFlightMarginBytes(sizes),
  },
  /**
   * A step of a compaction or a defragmentation. It leaves an eighth of a unit for the log and for commits. It may use
   * `workBytes` even if the reserve for tombstones is incomplete, because it frees more space than it takes.
   */
  upkeep: {
    growth: 1 + KEY_COPIES.encrypted,
    leaves: (sizes: DiskSizes) =>
      lastResortReserveBytes(sizes) +
      sizes.unitBytes / 8 +
      Math.min(sizes.tombstoneBytes, Math.max(0, sizes.availableBytes - sizes.workBytes)),
  },
  /**
   * Writing tombstones. It leaves space for the compaction that follows. The tombstones of all keys fit, unless the
   * disk filled up before their part of the reserve was written.
   */
  deletion: { growth: 1, leaves: (sizes: DiskSizes) => sizes.workBytes / 2 },
  /** Catching up on missed entries. It leaves space for the deletions and compactions among them. */
  replay: {
    growth: 1 + KEY_COPIES.encrypted,
    leaves: (sizes: DiskSizes) => sizes.workBytes / 2 + sizes.tombstoneBytes,
  },
  /** Receiving a snapshot. It may use the space reserved for tombstones, since it replaces the keys that need them. */
  snapshot: { growth: KEY_COPIES.encrypted, leaves: lastResortReserveBytes },
} as const

export type DiskUse = keyof typeof DISK_USES

/** Returns the space that `use` may take; negative when the disk lacks what it must leave. */
export const diskBytesAvailableFor = (use: DiskUse, sizes: DiskSizes): number =>
  sizes.availableBytes - DISK_USES[use].leaves(sizes)
