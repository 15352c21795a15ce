export { decodeConfChange, encodeConfChange } from './conf-change-entry.js'

export { EntriesLost } from './log.js'
export { RawNode } from './node.js'
export type { AppendJob, ProposalAcceptance, Ready } from './node.js'

export { DEFAULT_LIMITS } from './settings.js'
export type { EntryRead, EntrySource, RaftConfig, RaftState } from './settings.js'
export type { PeerStatus, RaftStatus } from './status.js'
export { EQUAL_RANK, compareRanks } from './succession.js'
export type { RaftEvent, SuspicionCause } from './trace.js'
export { drawRecordNumber } from './witness.js'
export { ABANDONED_MS } from './witness-decision.js'
export type * from './witness-types.js'
