// Implements `ClusterApi`.

import type { MemberId } from '../../base/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type { ClusterApi, MemberInfo } from '../api/admin-api.ts'
import { type CallOptions, EtcdError } from '../api.ts'
import { memberIdOf, peerUrlsOf } from '../requests/arguments.ts'
import { withToJson } from '../requests/data.ts'
import type { TypedMethod, ServiceName, UnaryOptions } from '../link/link.ts'
import type { Channel } from '../channel/channel.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'

const { AlarmAction, ClusterService, MaintenanceService } = etcdserverpb

export const createClusterApi = (channel: Channel): ClusterApi => {
  const callsOf =
    (service: ServiceName) =>
    async <Req, Res>(
      method: TypedMethod<Req, Res, 'unary'>,
      request: Req,
      options?: CallOptions,
      kind?: UnaryOptions,
    ): Promise<Res> =>
      channel.unary(service, method, request, { ...checkedOptions(options, OPTIONS_BY_CALL.call), ...kind })
  const [cluster, maintenance] = [callsOf(ClusterService), callsOf(MaintenanceService)]
  const { alarm, defragment, moveLeader, snapshot, status } = MaintenanceService.methods
  const { methods } = ClusterService

  return {
    members: async (options) => {
      const request = Object.assign(new etcdserverpb.MemberListRequest(), { linearizable: true })
      const { members } = await cluster(methods.memberList, request, options, { repeatable: true })
      return members.map(infoOf)
    },
    status: async (options) => {
      const found = await maintenance(status, new etcdserverpb.StatusRequest(), options, {
        repeatable: true,
        local: true,
      })
      const { version, leader, isLearner, raftTerm, raftIndex, errors } = found
      return withToJson({
        id: found.header?.memberId ?? 0n,
        version,
        leader,
        isLearner,
        raftTerm,
        raftIndex,
        errors,
        revision: found.header?.revision ?? 0,
        sizeBytes: found.dbSize,
        usedBytes: found.dbSizeInUse,
      })
    },
    addMember: async (peerUrls, given = {}) => {
      const { isLearner = false, ...options } = checkedOptions(given, OPTIONS_BY_CALL.addMember)
      const request = Object.assign(new etcdserverpb.MemberAddRequest(), { peerUrls: peerUrlsOf(peerUrls), isLearner })
      const { member } = await cluster(methods.memberAdd, request, options)
      return infoOf(member ?? new etcdserverpb.Member())
    },
    removeMember: async (id, options) => {
      const request = Object.assign(new etcdserverpb.MemberRemoveRequest(), { id: memberIdOf(id) })
      await cluster(methods.memberRemove, request, options)
    },
    updateMember: async (id, peerUrls, options) => {
      const request = Object.assign(new etcdserverpb.MemberUpdateRequest(), {
        id: memberIdOf(id),
        peerUrls: peerUrlsOf(peerUrls),
      })
      await cluster(methods.memberUpdate, request, options)
    },
    promoteMember: async (id, options) => {
      const request = Object.assign(new etcdserverpb.MemberPromoteRequest(), { id: memberIdOf(id) })
      await cluster(methods.memberPromote, request, options)
    },
    moveLeader: async (to, options) => {
      const request = new etcdserverpb.MoveLeaderRequest()
      request.targetId = memberIdOf(to) as MemberId
      await maintenance(moveLeader, request, options)
    },
    disarm: async (options) => {
      const send = (action: number, of: etcdserverpb.AlarmMember): Promise<etcdserverpb.AlarmResponse> => {
        const request = Object.assign(new etcdserverpb.AlarmRequest(), { action, ...of })
        return maintenance(alarm, request, options, { repeatable: true })
      }
      const { alarms } = await send(AlarmAction.GET, new etcdserverpb.AlarmMember())
      for (const raised of alarms) await send(AlarmAction.DEACTIVATE, raised)
    },
    defragment: async (options) => {
      await maintenance(defragment, new etcdserverpb.DefragmentRequest(), options, { local: true })
    },
    snapshot: async function* (options = {}) {
      const { signal } = checkedOptions(options, OPTIONS_BY_CALL.signal)
      const over = signal ?? new AbortController().signal
      const parts = channel.stream(MaintenanceService, snapshot, new etcdserverpb.SnapshotRequest(), { signal: over })
      let leftBytes = Infinity
      for await (const { blob, remainingBytes } of parts) {
        leftBytes = remainingBytes
        yield blob
      }
      if (leftBytes > 0) throw new EtcdError('DATA_LOSS', 'the snapshot is not complete')
    },
  }
}

const infoOf = ({ id, name, peerUrls, clientUrls, isLearner }: etcdserverpb.Member): MemberInfo =>
  withToJson({ id, name, peerUrls, clientUrls, isLearner })
