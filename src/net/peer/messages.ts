// Assigns raft messages to lanes.

import { raftpb } from '../../proto/index.ts'

const { MessageType } = raftpb

const tableOf = (types: readonly number[]): readonly boolean[] =>
  Array.from({ length: 1 + Math.max(...Object.values(MessageType)) }, (_, type) => types.includes(type))

const APPEND = tableOf([MessageType.MsgApp, MessageType.MsgProp])
const URGENT = tableOf([
  MessageType.MsgHeartbeat,
  MessageType.MsgHeartbeatResp,
  MessageType.MsgVote,
  MessageType.MsgVoteResp,
  MessageType.MsgPreVote,
  MessageType.MsgPreVoteResp,
  MessageType.MsgTimeoutNow,
])
const CONTROL = tableOf([
  MessageType.MsgAppResp,
  MessageType.MsgVote,
  MessageType.MsgVoteResp,
  MessageType.MsgHeartbeat,
  MessageType.MsgHeartbeatResp,
  MessageType.MsgTransferLeader,
  MessageType.MsgTimeoutNow,
  MessageType.MsgReadIndex,
  MessageType.MsgReadIndexResp,
  MessageType.MsgPreVote,
  MessageType.MsgPreVoteResp,
])
/** Message types that a follower forwards to the leader. Their `from` is the original sender, not the forwarder. */
const FORWARDED = tableOf([MessageType.MsgProp, MessageType.MsgReadIndex, MessageType.MsgTransferLeader])

export const isForAppendLane = (type: number): boolean => APPEND[type] === true
const isForControlLane = (type: number): boolean => CONTROL[type] === true
/** Tells whether a message is a heartbeat or part of an election. Those are sent even without flow-control credit. */
export const isUrgent = (type: number): boolean => URGENT[type] === true
export const isProposal = (type: number): boolean => type === MessageType.MsgProp
export const isForwarded = (type: number): boolean => FORWARDED[type] === true
/** Tells whether a message travels on lanes. Others stay inside a member; snapshots have a stream of their own. */
export const isForLanes = (type: number): boolean => isForAppendLane(type) || isForControlLane(type)

const NAMES = new Map<number, string>(Object.entries(MessageType).map(([name, type]) => [type, name]))
export const messageName = (type: number): string => NAMES.get(type) ?? String(type)
