// Stage of the installation of another member's snapshot. There is one installation at a time, advanced by both the
// receiver and the installer.
//
//   idle --> receiving --> waiting-for-log --> switching --> idle
//
// - `receiving`: rows are written to the unused one of the two store directories. If the transfer is aborted, they are
//   removed: back to `idle`.
// - `waiting-for-log`: the new store is complete, and waits until the snapshot is recorded in the WAL. If Raft refuses
//   the snapshot, the store is removed: back to `idle`.
// - `switching`: the WAL record is durable. The new state is loaded, and replaces the old one in one turn. If that
//   fails, the member cannot continue.

import { invariant } from '../../base/index.ts'

export type InstallationStage = 'idle' | 'receiving' | 'waiting-for-log' | 'switching'

const NEXT: Readonly<Record<InstallationStage, readonly InstallationStage[]>> = {
  idle: ['receiving'],
  receiving: ['waiting-for-log', 'idle'],
  'waiting-for-log': ['switching', 'idle'],
  switching: ['idle'],
}

export class SnapshotInstallation {
  #stage: InstallationStage = 'idle'

  get stage(): InstallationStage {
    return this.#stage
  }

  enter(next: InstallationStage): void {
    invariant(NEXT[this.#stage].includes(next), 'an installation goes from % to %', this.#stage, next)
    this.#stage = next
  }
}
