// The follower: appends the leader's entries and forwards proposals and reads to it.

import { index as toIndex, NO_MEMBER, NO_TERM } from '../../base/index.js'
import { campaign, onPreVoteGranted } from './candidate.js'
import { configurationError, configurationOf } from './configuration.js'
import * as dialect from './dialect.js'
import { Message, MessageType } from './pb.js'
import type { Snapshot } from './pb.js'
import type { Raft } from './raft.js'

export const stepFollower = (raft: Raft, message: Message): void => {
  switch (message.type) {
    case MessageType.MsgApp:
      hearLeader(raft, message)
      handleAppend(raft, message)
      break
    case MessageType.MsgHeartbeat:
      hearLeader(raft, message)
      handleHeartbeat(raft, message)
      break
    case MessageType.MsgSnap:
      hearLeader(raft, message)
      handleSnapshot(raft, message)
      break
    case MessageType.MsgProp:
      if (dialect.forwardedTermOf(message) === NO_TERM) forwardToLeader(raft, message)
      // Its owner makes it again once it knows that it is in no log.
      else raft.trace({ kind: 'proposalDropped', reason: 'another term' })
      break
    case MessageType.MsgReadIndex:
    case MessageType.MsgTransferLeader:
      forwardToLeader(raft, message)
      break
    case MessageType.MsgTimeoutNow:
      // The leader transfers its leadership to this node: skip the pre-vote, and have voters ignore their lease.
      campaign(raft, 'transfer')
      if (raft.role !== 'follower' && dialect.isChosenByOperator(message)) raft.chosenTerm = raft.term
      break
    case MessageType.MsgPreVoteResp:
      if (!message.reject) onPreVoteGranted(raft, message)
      break
    case MessageType.MsgReadIndexResp:
      raft.readStates.push({ index: message.index, context: message.entries[0]!.data })
      break
    default:
      break // a response to a role that this node no longer has
  }
}

/** Forwards a message to the leader, keeping its sender; false when no leader is known. */
export const forwardToLeader = (raft: Raft, message: Message): boolean => {
  if (raft.leader === NO_MEMBER || raft.leader === raft.id) {
    if (message.type === MessageType.MsgProp) raft.trace({ kind: 'proposalDropped', reason: 'no leader' })
    return false
  }
  const forward = new Message()
  forward.type = message.type
  forward.to = raft.leader
  forward.from = message.from
  // Proposals and reads carry no term: any leader that receives them may take them.
  if (message.type === MessageType.MsgTransferLeader) forward.term = raft.term
  dialect.setForwardedTerm(forward, dialect.forwardedTermOf(message))
  forward.entries = message.entries
  raft.send(forward)
  return true
}

const hearLeader = (raft: Raft, message: Message): void => {
  const doubtTicks = raft.failsOverFast ? dialect.ticksWithoutQuorumOf(message) : 0
  raft.electionElapsed = doubtTicks
  raft.contact.onLed(doubtTicks)
  raft.leader = message.from
  if (doubtTicks + 1 < raft.config.electionTicks) raft.suspicion = undefined
  if (dialect.bindsProposals(message)) raft.leaderBindsProposals = true
}

const handleAppend = (raft: Raft, message: Message): void => {
  const { log } = raft
  const response = raft.newMessage(MessageType.MsgAppResp, message.from)
  if (message.index < log.committed) {
    response.index = log.committed
    raft.send(response)
    return
  }
  const last = log.maybeAppend({ index: message.index, term: message.logTerm }, message.entries)
  if (last === undefined) {
    // The hint lets the leader skip, in one round trip, all entries of terms that this log does not have.
    const from = toIndex(Math.min(message.index, log.lastIndex))
    const hint = log.agreementAtOrBelow(from, message.logTerm)
    response.index = message.index
    response.reject = true
    response.rejectHint = hint.index
    response.logTerm = hint.term
    raft.send(response)
    return
  }
  const committedBefore = log.committed
  log.commitTo(toIndex(Math.min(message.commit, last)))
  // Differs: an empty append that only raises the commit index, for entries acknowledged before, gets no response. If
  // the earlier response was lost, the leader repeats the append after a heartbeat, and that one is answered.
  const isKnown = log.committed > committedBefore && last <= raft.acknowledged
  if (raft.leaderBindsProposals && message.entries.length === 0 && isKnown) return
  raft.acknowledged = toIndex(Math.max(raft.acknowledged, last))
  response.index = last
  raft.send(response)
}

const handleHeartbeat = (raft: Raft, message: Message): void => {
  raft.log.commitTo(message.commit)
  const response = raft.newMessage(MessageType.MsgHeartbeatResp, message.from)
  response.context = message.context
  if (raft.config.isReadReplica === true) dialect.setFromReadReplica(response)
  raft.send(response)
}

const handleSnapshot = (raft: Raft, message: Message): void => {
  const restored = maybeRestore(raft, message.snapshot!)
  const response = raft.newMessage(MessageType.MsgAppResp, message.from)
  response.index = restored ? raft.log.lastIndex : raft.log.committed
  raft.send(response)
}

/** Replaces the log by a snapshot, unless the log already covers it. */
const maybeRestore = (raft: Raft, snapshot: Snapshot): boolean => {
  const { index, term, confState } = snapshot.metadata!
  if (index <= raft.log.committed) return false
  const isMember = [...confState!.voters, ...confState!.learners, ...confState!.votersOutgoing].includes(raft.id)
  if (!isMember || configurationError(confState!) !== undefined) {
    raft.trace({ kind: 'snapshotRefused', index })
    return false
  }
  if (raft.log.matches(index, term)) {
    raft.log.commitTo(index) // the log holds all of it
    return false
  }
  raft.log.restore(snapshot, { index, term })
  raft.restoreMembers(index, configurationOf(confState!))
  raft.trace({ kind: 'snapshotRestored', index })
  return true
}
