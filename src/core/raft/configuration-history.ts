// The configurations that committed changes apply to.
//
// A follower takes over the configuration of a snapshot as soon as it accepts the snapshot, while earlier entries may
// still be on their way through the state machine. Changes in those entries belong to the earlier configuration:
// applied to the snapshot's they would corrupt it. So each snapshot starts an era, and a change finds its era by its
// index.

import type { Index } from '../../base/index.ts'
import type { Configuration } from './configuration.ts'

interface Era {
  /** The era's entries come after this index. */
  readonly after: Index
  members: Configuration
}

export class ConfigurationHistory {
  /**
   * The eras, oldest first; the last one is in force. An earlier era stays while the state machine is still applying
   * its entries.
   */
  #eras: Era[]

  constructor(after: Index, members: Configuration) {
    this.#eras = [{ after, members }]
  }

  /** The configuration in force, whose voters decide elections and commits. */
  get current(): Configuration {
    return this.#eras.at(-1)!.members
  }

  /** Returns the configuration just before the entry at `at`. */
  before(at: Index): Configuration {
    return this.#eraOf(at).members
  }

  /** Records that the entry at `at` changes the configuration to `members`; true when that is now in force. */
  change(at: Index, members: Configuration): boolean {
    const era = this.#eraOf(at)
    era.members = members
    return era === this.#eras.at(-1)
  }

  /**
   * Records that a snapshot at `at` was accepted; entries up to `handedOut` are applied or on their way to the state
   * machine.
   */
  restore(at: Index, members: Configuration, handedOut: Index): void {
    if (this.#eras.at(-1)!.after >= handedOut) this.#eras.pop() // no entry of that era was ever handed out
    this.#eras.push({ after: at, members })
  }

  /** Called when all entries up to `at` are applied. Drops the eras that ended before `at`. */
  appliedTo(at: Index): void {
    while (this.#eras.length > 1 && this.#eras[1]!.after < at) this.#eras.shift()
  }

  #eraOf(at: Index): Era {
    let era = this.#eras[0]!
    for (const later of this.#eras) if (later.after < at) era = later
    return era
  }
}
