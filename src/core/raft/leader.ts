// The leader: takes proposals, counts acknowledgements, answers reads, checks its quorum, transfers leadership.

import { EMPTY_BYTES, index as toIndex, invariant, NO_MEMBER, NO_TERM } from '../../base/index.js'
import type { Index, MemberId, Term } from '../../base/index.js'
import { asksToLeave } from './config-change.js'
import { decodeConfChange } from './conf-change-entry.js'
import { isJoint, isVoter } from './configuration.js'
import { forwardedTermOf, isFromReadReplica, setChosen } from './dialect.js'
import { entryBytes } from './entry-bytes.js'
import { Entry, EntryType, MessageType } from './pb.js'
import type { Message } from './pb.js'
import { WantsAppend } from './progress.js'
import type { Progress } from './progress.js'
import { quorumReached } from './quorum.js'
import type { Payload, Raft } from './raft.js'
import { decodePosition } from './read-index.js'
import type { ReadAnswer, ReadRequest } from './read-index.js'
import { feedAll, feedReader } from './replica-feed.js'
import { quorumSilence } from './replication.js'
import type { ProposalDropReason } from './trace.js'

export const becomeLeading = (raft: Raft): void => {
  raft.becomeLeader()
  raft.contact.onLed(0)
  raft.wantAppendToAll()
}

export const stepLeader = (raft: Raft, message: Message): void => {
  switch (message.type) {
    case MessageType.MsgProp:
      proposeForOther(raft, message.entries, forwardedTermOf(message))
      return
    case MessageType.MsgReadIndex:
      readAsLeader(raft, { from: message.from, askedIn: forwardedTermOf(message), context: message.entries[0]!.data })
      return
    case MessageType.MsgTransferLeader:
      startTransfer(raft, message.from)
      return
    default:
      break
  }
  const peer = raft.peers.get(message.from)
  if (peer === undefined || message.from === raft.id) return
  switch (message.type) {
    case MessageType.MsgAppResp:
      peer.recentActive = true
      peer.silentTicks = 0
      if (message.reject) onRejected(raft, peer, message)
      else onAcknowledged(raft, message.from, peer, message.index)
      break
    case MessageType.MsgHeartbeatResp:
      peer.recentActive = true
      peer.silentTicks = 0
      peer.servesReads = isFromReadReplica(message)
      if (peer.repeatDue) repeatLost(raft, peer)
      raft.reads.acknowledge(message.from, decodePosition(message.context))
      answerConfirmedReads(raft)
      break
    default:
      break
  }
}

/**
 * Repeats appends that may have been lost, since the follower is alive. Differs: etcd does so after every heartbeat
 * response; here only after regular heartbeats, not after those sent for reads, or many reads would each cost an append
 * to every follower that lags a little.
 */
const repeatLost = (raft: Raft, peer: Progress): void => {
  peer.repeatDue = false
  peer.paused = false
  if (peer.match < raft.log.lastIndex || peer.state === 'probe') raft.wantAppend(peer, WantsAppend.always)
}

// --- Proposals ---

const proposeForOther = (raft: Raft, entries: readonly Entry[], term: Term): void => {
  if (term !== NO_TERM && term !== raft.term) {
    raft.trace({ kind: 'proposalDropped', reason: 'another term' })
  } else if (raft.transferee === NO_MEMBER || !hold(raft, entries)) {
    proposeAsLeader(raft, entries)
  }
}

/** Keeps proposals until the transfer is over. False when there is no room. */
const hold = (raft: Raft, entries: readonly Entry[]): boolean => {
  const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), raft.heldBytes)
  const { maxUncommittedBytes } = raft.config
  if (maxUncommittedBytes !== 0 && bytes > maxUncommittedBytes) return false
  raft.held.push(...entries)
  raft.heldBytes = bytes
  return true
}

/** The transfer has failed: this node goes on to lead. */
const goOnLeading = (raft: Raft): void => {
  raft.endTransfer()
  const { held } = raft
  if (held.length === 0) return
  raft.held = []
  raft.heldBytes = 0
  proposeAsLeader(raft, held)
}

/** Appends all payloads or none; returns the reason when none. */
export const proposeAsLeader = (raft: Raft, payloads: readonly Payload[]): ProposalDropReason | undefined => {
  const dropped = tryPropose(raft, payloads)
  if (dropped !== undefined) raft.trace({ kind: 'proposalDropped', reason: dropped })
  return dropped
}

const tryPropose = (raft: Raft, payloads: readonly Payload[]): ProposalDropReason | undefined => {
  if (!raft.peers.has(raft.id)) return 'not a member'
  if (raft.transferee !== NO_MEMBER) return 'transfer'
  const accepted: Payload[] = []
  let pendingConfIndex = raft.pendingConfIndex
  for (const [i, payload] of payloads.entries()) {
    if (payload.type === EntryType.EntryNormal) {
      accepted.push(payload)
      continue
    }
    const change = decodeConfChange(payload.type, payload.data)
    if (change === undefined) return 'malformed'
    const refused = refusal(raft, pendingConfIndex, asksToLeave(change))
    if (refused === undefined) {
      pendingConfIndex = toIndex(raft.log.lastIndex + i + 1)
      accepted.push(payload)
    } else {
      // Not an error: an empty entry takes its place, and the proposer sees that its change did not happen.
      raft.trace({ kind: 'confChangeRefused', reason: refused })
      accepted.push({ type: EntryType.EntryNormal, data: EMPTY_BYTES })
    }
  }
  if (!raft.appendOwn(accepted)) return 'uncommitted limit'
  raft.pendingConfIndex = pendingConfIndex
  raft.wantAppendToAll()
  return undefined
}

/**
 * Returns why a configuration change must wait. Only one is allowed at a time: the earlier one must be applied here,
 * and a joint configuration must be left first.
 */
const refusal = (
  raft: Raft,
  pendingConfIndex: Index,
  leaves: boolean,
): 'pending' | 'joint' | 'not joint' | undefined => {
  if (pendingConfIndex > raft.log.applied) return 'pending'
  if (isJoint(raft.members) && !leaves) return 'joint'
  if (!isJoint(raft.members) && leaves) return 'not joint'
  return undefined
}

/**
 * Proposes to leave a joint configuration with automatic leaving; called after every apply until the proposal is
 * accepted.
 */
export const maybeLeaveJoint = (raft: Raft): void => {
  if (raft.role !== 'leader' || !raft.members.autoLeave || raft.log.applied < raft.pendingConfIndex) return
  proposeAsLeader(raft, [{ type: EntryType.EntryConfChangeV2, data: EMPTY_BYTES }])
}

// --- Acknowledgements ---

const onRejected = (raft: Raft, peer: Progress, message: Message): void => {
  let hint = message.rejectHint
  // The follower has `logTerm` at the hint, so entries of later terms in this log cannot match.
  if (message.logTerm !== NO_TERM) {
    hint = raft.log.agreementAtOrBelow(hint, message.logTerm).index
    if (raft.config.entrySource !== undefined) hint = raft.log.pastTerms.agreementAtOrBelow(hint, message.logTerm)
  }
  if (!peer.maybeStepBack(message.index, hint)) return
  if (peer.state === 'replicate') peer.becomeProbe()
  raft.wantAppend(peer, WantsAppend.always)
}

const onAcknowledged = (raft: Raft, from: MemberId, peer: Progress, acked: Index): void => {
  invariant(acked <= raft.log.lastIndex, "member % acknowledged %, beyond the log's end", from, acked)
  const isNews = peer.maybeUpdate(acked)
  if (!isNews && !(peer.match === acked && peer.state === 'probe')) return
  if (peer.isCatchingUp && peer.match + 1 >= raft.log.firstIndex) peer.isCatchingUp = false
  if (peer.state === 'probe') {
    peer.becomeReplicate()
  } else if (peer.state === 'snapshot') {
    // The log reaches the follower again, after this or another snapshot: do not wait for the report.
    if (peer.match + 1 >= raft.log.firstIndex) {
      peer.becomeProbe()
      peer.becomeReplicate()
    }
  } else {
    peer.inflights.freeUpTo(acked)
  }
  if (raft.maybeCommit()) onCommitted(raft)
  else wantCommitTold(raft, peer)
  if (from === raft.transferee && peer.match === raft.log.lastIndex) sendTimeoutNow(raft)
}

/** Counts this node's own entries up to `log.stable`, which are durable now. */
export const onOwnAppendDurable = (raft: Raft): void => {
  if (raft.role !== 'leader') return
  if (raft.peers.get(raft.id)?.maybeUpdate(raft.log.stable) === true && raft.maybeCommit()) onCommitted(raft)
}

const onCommitted = (raft: Raft): void => {
  // An entry of this term has committed, so the parked reads may proceed.
  for (const request of raft.reads.takeParked()) addRead(raft, request)
  for (const [id, peer] of raft.peers) if (id !== raft.id) wantCommitTold(raft, peer)
}

/**
 * Asks for the next entries, or for an empty append when that can still raise the follower's commit index. While later
 * entries are in flight the commit index travels with their commit, the next entries or the next heartbeat. Differs:
 * etcd sends an append for every commit, and under load half of them are empty.
 */
const wantCommitTold = (raft: Raft, peer: Progress): void => {
  const { committed, lastIndex } = raft.log
  const isAlone = committed === lastIndex && peer.canRaiseCommit(committed)
  raft.wantAppend(peer, isAlone ? WantsAppend.always : WantsAppend.entries)
}

/** Commits entries and confirms reads that have a quorum now: the set of voters may have shrunk. */
export const onMembersChanged = (raft: Raft): void => {
  const own = raft.peers.get(raft.id)
  if (own === undefined || own.isLearner) {
    if (raft.config.stepDownOnRemoval) {
      raft.becomeFollower(raft.term, NO_MEMBER)
      return
    }
  }
  if (raft.transferee !== NO_MEMBER && !isVoter(raft.members, raft.transferee)) goOnLeading(raft)
  if (raft.maybeCommit()) onCommitted(raft)
  else for (const [id, peer] of raft.peers) if (id !== raft.id) raft.wantAppend(peer, WantsAppend.entries)
  answerConfirmedReads(raft)
}

// --- Reads ---

export const readAsLeader = (raft: Raft, request: ReadRequest): void => {
  if (raft.committedInTerm) {
    addRead(raft, request)
    return
  }
  // Until an entry of its own term commits, a leader does not know the commit index of its predecessors.
  raft.trace({ kind: raft.reads.park(request) ? 'readParked' : 'readDropped' })
}

const addRead = (raft: Raft, request: ReadRequest): void => {
  const asker = raft.peers.get(request.from)
  if (asker?.isReadReplica === true) feedReader(raft, asker)
  if (isConfirmedByAsking(raft, request)) {
    answerRead(raft, { from: request.from, context: request.context, index: raft.log.committed })
    return
  }
  if (!raft.reads.add(request, raft.log.committed)) {
    raft.trace({ kind: 'readDropped' })
    return
  }
  answerConfirmedReads(raft)
  if (raft.reads.newest !== 0) raft.heartbeatWanted = true
}

/**
 * True when a read forwarded by a follower needs no round of heartbeats. A follower that asked in this term or an
 * earlier one had not voted in a later term when its read arrived. If it forms a quorum with this leader, no later
 * leader can have committed anything by then. This confirms no other reads: they may have arrived after it asked.
 * Differs: etcd's followers do not send their term, and each of their reads costs the leader a round.
 */
const isConfirmedByAsking = (raft: Raft, { from, askedIn }: ReadRequest): boolean =>
  askedIn !== NO_TERM &&
  askedIn <= raft.term &&
  quorumReached(raft.members, (id) => (id === raft.id || id === from ? 1 : 0)) >= 1

const answerConfirmedReads = (raft: Raft): void => {
  for (const answer of raft.reads.takeConfirmed(raft.members, raft.id)) answerRead(raft, answer)
}

const answerRead = (raft: Raft, answer: ReadAnswer): void => {
  if (answer.from === raft.id || answer.from === NO_MEMBER) {
    raft.readStates.push({ index: answer.index, context: answer.context })
    return
  }
  const response = raft.newMessage(MessageType.MsgReadIndexResp, answer.from)
  response.index = answer.index
  const entry = new Entry()
  entry.data = answer.context
  response.entries = [entry]
  raft.send(response)
}

// --- Time ---

export const tickLeader = (raft: Raft): void => {
  raft.heartbeatElapsed++
  raft.electionElapsed++
  for (const [id, peer] of raft.peers) if (id !== raft.id) peer.silentTicks++
  const silentTicks = quorumSilence(raft)
  raft.missesQuorum = raft.failsOverFast && silentTicks > 1
  raft.contact.tick()
  raft.contact.onLed(Math.max(0, silentTicks - 1))
  if (raft.electionElapsed >= raft.config.electionTicks) {
    raft.electionElapsed = 0
    if (raft.config.checkQuorum && !raft.checkQuorumActive()) {
      raft.trace({ kind: 'quorumLost', term: raft.term })
      raft.becomeFollower(raft.term, NO_MEMBER)
      return
    }
    goOnLeading(raft)
    maybeLeaveJoint(raft)
  }
  if (raft.heartbeatElapsed >= raft.config.heartbeatTicks) {
    raft.heartbeatElapsed = 0
    raft.heartbeatWanted = true
    raft.isRegularHeartbeat = true
    feedAll(raft)
    for (const peer of raft.peers.values()) peer.repeatDue = true
    // Differs: etcd tells it once. The target ignores that while it has a committed configuration change to apply.
    if (raft.peers.get(raft.transferee)?.match === raft.log.lastIndex) sendTimeoutNow(raft)
  }
}

// --- Leadership transfer ---

/**
 * Stops taking proposals, brings `target` up to date, then tells it to campaign. Aborted after one election timeout.
 */
export const startTransfer = (raft: Raft, target: MemberId, isChosen = false): void => {
  const peer = raft.peers.get(target)
  if (peer === undefined || peer.isLearner) return
  if (target === raft.id) {
    if (isChosen) raft.chosenTerm = raft.term
    return
  }
  raft.isTransferChosen = isChosen || (target === raft.transferee && raft.isTransferChosen)
  if (target === raft.transferee) return
  raft.endTransfer()
  raft.electionElapsed = 0
  raft.transferee = target
  raft.trace({ kind: 'transfer', target, phase: 'started' })
  if (peer.match === raft.log.lastIndex) sendTimeoutNow(raft)
  else raft.wantAppend(peer, WantsAppend.always)
}

/** Steps down, and leaves the next election to the others for `abstainTicks`. */
export const resign = (raft: Raft, abstainTicks: number): void => {
  raft.becomeFollower(raft.term, NO_MEMBER)
  raft.abstainTicks = abstainTicks
}

const sendTimeoutNow = (raft: Raft): void => {
  const message = raft.newMessage(MessageType.MsgTimeoutNow, raft.transferee)
  if (raft.isTransferChosen) setChosen(message)
  raft.send(message)
  raft.trace({ kind: 'transfer', target: raft.transferee, phase: 'timeoutNow' })
}

// --- Reports of the transport ---

export const onSnapshotReported = (peer: Progress, ok: boolean): void => {
  if (peer.state !== 'snapshot') return
  if (!ok) peer.pendingSnapshot = toIndex(0)
  peer.becomeProbe()
  // Wait for the follower's answer, or its next heartbeat response, before sending more.
  peer.paused = true
}

export const onUnreachable = (peer: Progress): void => {
  // Appends in flight are probably lost: probe for the match.
  if (peer.state === 'replicate') peer.becomeProbe()
}
