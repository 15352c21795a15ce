// Stage of the installation of another member's snapshot. There is one installation at a time, advanced by both the
// receiver and the installer.
//
//   idle --> receiving --> waiting-for-log --> switching --> idle
//
// - `receiving`: rows are written to a store in the unused slot. An aborted transfer removes them: back to `idle`.
// - `waiting-for-log`: the store is complete, and takes effect only when the log begins with the snapshot. Unless
//   consensus restores that snapshot, the store is removed: back to `idle`.
// - `switching`: the log begins with it, durably. The state is read and exchanged in one turn, or the member cannot
//   continue.

import { invariant } from '../../base/index.js'

export type InstallationStage = 'idle' | 'receiving' | 'waiting-for-log' | 'switching'

const NEXT: Readonly<Record<InstallationStage, readonly InstallationStage[]>> = {
  idle: ['receiving'],
  receiving: ['waiting-for-log', 'idle'],
  'waiting-for-log': ['switching', 'idle'],
  switching: ['idle'],
}

export class Installation {
  #stage: InstallationStage = 'idle'

  get stage(): InstallationStage {
    return this.#stage
  }

  enter(next: InstallationStage): void {
    invariant(NEXT[this.#stage].includes(next), 'an installation goes from % to %', this.#stage, next)
    this.#stage = next
  }
}
