// Simulated stable storage: holds the durable append jobs and returns them at a restart.

import { index as toIndex } from '#src/base/index.ts'
import type { Index, Term } from '#src/base/index.ts'
import type { LogPosition } from '#src/core/raft/log.ts'
import type { AppendJob } from '#src/core/raft/node.ts'
import { ConfState, HardState } from '#src/core/raft/pb.ts'
import type { Entry } from '#src/core/raft/pb.ts'

export class Disk {
  hardState = new HardState()
  compacted: LogPosition = { index: 0 as Index, term: 0 as Term }
  entries: Entry[] = []
  /** Configuration at each index that changed it, starting with that of `compacted`. */
  readonly confStates = new Map<Index, ConfState>()

  get lastIndex(): Index {
    return toIndex(this.compacted.index + this.entries.length)
  }

  term(at: Index): Term | undefined {
    return at === this.compacted.index ? this.compacted.term : this.entries[at - this.compacted.index - 1]?.term
  }

  /**
   * Makes a job durable; with `entryCount` only the snapshot and that many of its entries, as a crash may leave it. The
   * hard state is written last.
   */
  write(job: AppendJob, entryCount = job.entries.length, withHardState = entryCount >= job.entries.length): void {
    const at = job.snapshot?.metadata
    if (at !== undefined) {
      this.compacted = { index: at.index, term: at.term }
      this.entries = []
      this.confStates.set(at.index, at.confState!)
      if (this.hardState.commit < at.index) this.hardState = withCommit(this.hardState, at.index)
    }
    for (const entry of job.entries.slice(0, entryCount)) {
      if (entry.index <= this.compacted.index) continue // compacted meanwhile, so it was applied
      this.entries.length = entry.index - this.compacted.index - 1
      this.entries.push(entry)
    }
    if (withHardState && job.hardState !== undefined) this.hardState = job.hardState
  }

  compact(at: Index): void {
    const term = this.term(at)
    if (at <= this.compacted.index || term === undefined) return
    this.entries.splice(0, at - this.compacted.index)
    this.compacted = { index: at, term }
  }

  /** Returns the configuration once everything up to `at` is applied. */
  confStateAt(at: Index): ConfState {
    let best = new ConfState()
    let bestIndex = -1
    for (const [index, state] of this.confStates) {
      if (index <= at && index > bestIndex) {
        best = state
        bestIndex = index
      }
    }
    return best
  }
}

const withCommit = (state: HardState, commit: Index): HardState => {
  const copy = new HardState()
  copy.term = state.term
  copy.vote = state.vote
  copy.commit = commit
  return copy
}
