// Computes the size with which an entry counts against Raft's byte limits.

import type { Entry } from './pb.ts'

/** Overhead per entry besides its data: roughly its headers on the wire and in memory. */
export const ENTRY_OVERHEAD_BYTES = 24

export const entryBytes = (entry: Entry): number => entry.data.length + ENTRY_OVERHEAD_BYTES
