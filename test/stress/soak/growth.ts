// Judges the figures of one process at each pause against those of its warm-up.
import type { Figures } from './measure.ts'

const KIB = 1024
const MIB = 1024 * KIB

/** Growth that is allowed over the highest figure of the warm-up. Other holders of the ledger must be empty. */
const ALLOWANCES: Figures = {
  memory: 32 * MIB,
  descriptors: 8,
  files: 24,
  // Two segments of the log, and two value files.
  disk: 256 * MIB,
  // The proxy and the archiver may move their streams to another member, and two idle HTTP connections count only at times.
  connections: 256 * KIB,
  watchers: 8 * KIB,
  key_index: 32 * KIB,
  raft_log: MIB,
  row_cache: 4 * MIB,
  row_slots: 4 * MIB,
  // Its write buffers fill for hours, up to this share.
  leveldb: 16 * MIB,
}
/** Figures that need minutes to level off. */
const SLOW = ['memory', 'files', 'disk']
const COUNTS = ['descriptors', 'files']

export class Growth {
  readonly #isBrief: boolean
  readonly #warm = new Map<string, number>()

  /** A brief run judges only the ledger and the descriptors. */
  constructor(isBrief: boolean) {
    this.#isBrief = isBrief
  }

  addWarmUp(figures: Figures): void {
    for (const [name, value] of Object.entries(figures))
      this.#warm.set(name, Math.max(value, this.#warm.get(name) ?? 0))
  }

  /** Describes each figure that is too high. */
  excesses(figures: Figures, isWarmUp: boolean): string[] {
    return Object.entries(figures).flatMap(([name, value]) => {
      const allowance = ALLOWANCES[name]
      if (allowance === undefined) return value === 0 ? [] : `${name} holds ${show(name, value)} at rest`
      const warm = this.#warm.get(name) ?? 0
      if (isWarmUp || (this.#isBrief && SLOW.includes(name)) || value <= warm + allowance) return []
      return `${name} grew from ${show(name, warm)} to ${show(name, value)}, by more than ${show(name, allowance)}`
    })
  }
}

export function describeAllowances(isBrief: boolean): string {
  const judged = Object.entries(ALLOWANCES).filter(([name]) => !(isBrief && SLOW.includes(name)))
  return `allowed growth: ${describe(Object.fromEntries(judged))}; other holders of the ledger must be empty`
}

/** Leaves out empty holders. */
export const describe = (figures: Figures): string =>
  Object.entries(figures)
    .filter(([, value]) => value !== 0)
    .map(([name, value]) => `${name} ${show(name, value)}`)
    .join(', ')

function show(name: string, value: number): string {
  if (COUNTS.includes(name)) return String(value)
  const [size, unit] = value >= MIB ? [MIB, 'MiB'] : value >= KIB ? [KIB, 'KiB'] : [1, 'B']
  return `${Number((value / size).toFixed(1))} ${unit}`
}
