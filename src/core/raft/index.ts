export { decodeConfChange, encodeConfChange } from './conf-change-entry.ts'

export { EntriesLost } from './log.ts'
export { RawNode } from './node.ts'
export type { AppendJob, ProposalAcceptance, Ready } from './node.ts'

export { DEFAULT_LIMITS } from './settings.ts'
export type { EntryRead, EntrySource, RaftConfig, RaftState } from './settings.ts'
export type { PeerStatus, RaftStatus } from './status.ts'
export { EQUAL_RANK, compareRanks } from './succession.ts'
export type { RaftEvent, SuspicionCause } from './trace.ts'
export { drawRecordNumber } from './witness.ts'
export { ABANDONED_MS } from './witness-decision.ts'
export type * from './witness-types.ts'
