// A store of ours and a database of etcd in one data directory. Members of a cluster move to quorate and back to etcd
// in place, so both are there often: quorate leaves a database when it stops (member/snapshot/left-database.ts), and
// an etcd that runs on it leaves our store as it was.
//
// Both are states of one log, and a state is known by its last entry: where that entry is in the log with the same
// term, the log leads on from the state (log matching, Raft paper, section 5.3). The state with more entries wins. A
// state that is not in the log belongs to another life of the directory, and only the operator knows which one is
// meant.

import type { AppliedPoint } from '../../core/apply/index.js'
import { type Index, NO_INDEX, type Term } from '../../base/index.js'
import type { LogEntry, LogSnapshot } from '../../env/index.js'

export interface LogPart {
  readonly snapshot: Pick<LogSnapshot, 'index' | 'term'> | undefined
  readonly entries: readonly Pick<LogEntry, 'index' | 'term'>[]
}

/** Position of a database; without a term when etcd 3.4 wrote it. */
export interface DatabasePoint {
  readonly index: Index
  readonly term: Term | undefined
}

/**
 * Returns the state to continue with; undefined when the log does not tell. `there`: undefined for a database that no
 * etcd has used. `hasReceived`: etcd has received the state with which the log begins, and did not take it over yet.
 */
export function stateOfLog(
  log: LogPart,
  own: AppliedPoint,
  there: DatabasePoint | undefined,
  hasReceived: boolean,
): 'store' | 'database' | undefined {
  const first = log.snapshot?.index ?? NO_INDEX
  if (hasEntry(log, own)) {
    if (there === undefined || there.index <= own.index) return 'store'
    return hasEntry(log, there) ? 'database' : undefined
  }
  if (own.index >= first) return undefined
  if (there !== undefined && there.index >= first) return hasEntry(log, there) ? 'database' : undefined
  return hasReceived ? 'database' : undefined
}

/** Tells whether the log leads on from the state at a position. */
export function hasEntry({ snapshot, entries }: LogPart, { index, term }: DatabasePoint): boolean {
  const first = snapshot?.index ?? NO_INDEX
  const found = index === first ? snapshot?.term : entries[index - first - 1]?.term
  return found !== undefined && (term === undefined || found === term)
}
