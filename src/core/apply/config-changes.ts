// Accepts or rejects committed configuration changes. The decision depends only on the membership at that position of
// the log, so every member decides alike.

import { type MemberId, hexId } from '../../base/index.ts'
import type { Logger, Status } from '../../env/index.ts'
import { type MemberRecord, decodeMemberJson, raftpb } from '../../proto/index.ts'
import type { Membership } from './membership.ts'

export type ConfigDecision =
  | { readonly kind: 'accepted'; readonly member: MemberId }
  | { readonly kind: 'rejected'; readonly member: MemberId; readonly status: Status }

/** Checks the change and applies it if it is valid. A rejected one changes nothing. */
export function decideConfigChange(change: raftpb.ConfChange, membership: Membership, logger: Logger): ConfigDecision {
  const member = change.nodeId
  const status = applyIfValid(change, membership)
  if (status === undefined) {
    logger.info('applied a configuration change', { member: hexId(member), cluster: membership.describe() })
    return { kind: 'accepted', member }
  }
  logger.warn('rejected a configuration change', { member: hexId(member), error: status.message })
  return { kind: 'rejected', member, status }
}

function applyIfValid(change: raftpb.ConfChange, membership: Membership): Status | undefined {
  const { ConfChangeAddNode, ConfChangeAddLearnerNode, ConfChangeRemoveNode, ConfChangeUpdateNode } =
    raftpb.ConfChangeType
  switch (change.type) {
    case ConfChangeAddNode:
    case ConfChangeAddLearnerNode: {
      const { isPromote, ...member } = memberOf(change)
      if (isPromote) return attempt(membership.checkPromote(member.id), () => membership.promote(member.id))
      const added: MemberRecord = { ...member, isLearner: change.type === ConfChangeAddLearnerNode }
      return attempt(membership.checkAdd(added), () => membership.add(added))
    }
    case ConfChangeRemoveNode:
      return attempt(membership.checkRemove(change.nodeId), () => membership.remove(change.nodeId))
    case ConfChangeUpdateNode: {
      const member = memberOf(change)
      return attempt(membership.checkUpdate(member), () => membership.updatePeerUrls(member.id, member.peerUrls))
    }
    default:
      throw new Error(`unknown configuration change ${change.type} of member ${hexId(change.nodeId)}`)
  }
}

function attempt(refusal: Status | undefined, change: () => void): Status | undefined {
  if (refusal === undefined) change()
  return refusal
}

/** @throws Error when the context names another member than the change does: consensus and membership would diverge. */
function memberOf(change: raftpb.ConfChange): ReturnType<typeof decodeMemberJson> {
  const member = decodeMemberJson(Buffer.from(change.context).toString())
  if (member.id !== change.nodeId) {
    throw new Error(`a configuration change of member ${hexId(change.nodeId)} is about member ${hexId(member.id)}`)
  }
  return member
}
