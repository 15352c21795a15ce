// Cuts the hub's work into steps. Its pieces are too small to read the clock after each, so they are counted in units.
// One unit takes about 1.5 us: reading one change, or sending one response.

/** Cost of collecting one event for one watcher, or of looking at a watcher. */
export const UNITS_PER_EVENT = 0.1
export const UNITS_PER_BYTE = 1 / 8192

export class StepCost {
  readonly #stepUnits: number
  #units = 0

  constructor(stepUnits: number) {
    this.#stepUnits = stepUnits
  }

  /** Counts a piece of work. True when it ends a step: the caller yields. */
  add(units: number): boolean {
    if ((this.#units += units) < this.#stepUnits) return false
    this.#units = 0
    return true
  }
}
