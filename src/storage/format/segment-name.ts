// Names of the log's files. A segment is `<sequence, 16 hex>-<index of the first entry it may hold, 16 hex>.wal`.

export interface SegmentName {
  readonly name: string
  readonly sequence: number
  /** Index of the first entry that the segment may hold. */
  readonly index: number
}

export const segmentName = (sequence: number, index: number): string => `${hex16(sequence)}-${hex16(index)}.wal`

/** Returns undefined for names of other files. */
const parseSegmentName = (name: string): SegmentName | undefined => {
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/.exec(name)
  if (match === null) return undefined
  const sequence = Number.parseInt(match[1]!, 16)
  const index = Number.parseInt(match[2]!, 16)
  return Number.isSafeInteger(sequence) && Number.isSafeInteger(index) ? { name, sequence, index } : undefined
}

export const isSegment = (name: string): boolean => parseSegmentName(name) !== undefined

const isSegmentWith = (ending: string, name: string): boolean =>
  name.endsWith(ending) && isSegment(name.slice(0, -ending.length))

/** Name of the copy of a segment whose torn tail was cut off, as in etcd. */
export const brokenSegmentName = (segment: string): string => `${segment}.broken`
export const isBrokenSegment = (name: string): boolean => isSegmentWith('.broken', name)

/** Name of a segment that is not in use yet, as in etcd. */
export const preparedSegmentName = (sequence: number): string => `${sequence % 2}.tmp`
/** Name of a segment that is being removed. */
export const removedSegmentName = (segment: string): string => `${segment}.tmp`
/** Name of the unfinished encrypted copy of a log. */
export const SEALED_SEGMENT = 'sealed.tmp'
/** Recognizes the WAL's temporary files, which a start removes: prepared, half-removed and half-encrypted segments. */
export const isLogTemporary = (name: string): boolean =>
  /^[01]\.tmp$/.test(name) || isSegmentWith('.tmp', name) || name === SEALED_SEGMENT

/** Returns all segments among `names`, in order. */
export const segmentsOf = (names: readonly string[]): SegmentName[] =>
  names
    .map(parseSegmentName)
    .filter((segment) => segment !== undefined)
    .sort((a, b) => a.sequence - b.sequence || a.index - b.index)

/**
 * Returns the newest run of consecutive sequence numbers. Segments before a gap are left over from a purge that a crash
 * interrupted; if they were needed after all, recovery reports missing entries.
 */
export const newestConsecutiveSegments = (segments: readonly SegmentName[]): SegmentName[] => {
  let first = segments.length - 1
  while (first > 0 && segments[first - 1]!.sequence === segments[first]!.sequence - 1) first--
  return segments.slice(Math.max(first, 0))
}

export const hex16 = (value: number): string => value.toString(16).padStart(16, '0')

/** Returns the segments needed to replay from a snapshot at `index`: the last that begins before it, and all later. */
export const segmentsFrom = <S extends SegmentName>(segments: readonly S[], index: number): S[] => {
  const later = segments.findIndex((segment) => segment.index >= index)
  return segments.slice(Math.max(0, (later === -1 ? segments.length : later) - 1))
}
