// Implements `ClusterApi`.

import type { MemberId } from '../base/index.js'
import { etcdserverpb } from '../proto/index.js'
import type { ClusterApi, MemberInfo } from './admin-api.js'
import { type CallOptions, EtcdError } from './api.js'
import { withJson } from './data.js'
import type { MethodOf } from './link.js'
import type { Links } from './links.js'
import { OPTIONS_OF, checked } from './options.js'

const { AlarmAction, ClusterService, MaintenanceService } = etcdserverpb

export const clusterOf = (links: Links): ClusterApi => {
  const change = async <Req, Res>(
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    options?: CallOptions,
  ): Promise<Res> => links.ask(ClusterService, method, request, checked(options, OPTIONS_OF.call))
  const { methods } = ClusterService

  return {
    members: async (options) => {
      const request = Object.assign(new etcdserverpb.MemberListRequest(), { linearizable: true })
      const { members } = await links.ask(ClusterService, methods.memberList, request, {
        ...checked(options, OPTIONS_OF.call),
        repeatable: true,
      })
      return members.map(infoOf)
    },
    status: async (options) => {
      const asked = { ...checked(options, OPTIONS_OF.call), repeatable: true, local: true }
      const { status } = MaintenanceService.methods
      const found = await links.ask(MaintenanceService, status, new etcdserverpb.StatusRequest(), asked)
      const { version, leader, isLearner, raftTerm, raftIndex, errors } = found
      return withJson({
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
      const { isLearner = false, ...options } = checked(given, OPTIONS_OF.addMember)
      const request = Object.assign(new etcdserverpb.MemberAddRequest(), { peerUrls: [...peerUrls], isLearner })
      const { member } = await change(methods.memberAdd, request, options)
      return infoOf(member ?? new etcdserverpb.Member())
    },
    removeMember: async (id, options) => {
      const request = Object.assign(new etcdserverpb.MemberRemoveRequest(), { id })
      await change(methods.memberRemove, request, options)
    },
    updateMember: async (id, peerUrls, options) => {
      const request = Object.assign(new etcdserverpb.MemberUpdateRequest(), { id, peerUrls: [...peerUrls] })
      await change(methods.memberUpdate, request, options)
    },
    promoteMember: async (id, options) => {
      const request = Object.assign(new etcdserverpb.MemberPromoteRequest(), { id })
      await change(methods.memberPromote, request, options)
    },
    moveLeader: async (to, options) => {
      const request = new etcdserverpb.MoveLeaderRequest()
      request.targetId = to as MemberId
      await links.ask(
        MaintenanceService,
        MaintenanceService.methods.moveLeader,
        request,
        checked(options, OPTIONS_OF.call),
      )
    },
    disarm: async (options) => {
      const ask = (action: number, of: etcdserverpb.AlarmMember): Promise<etcdserverpb.AlarmResponse> => {
        const request = Object.assign(new etcdserverpb.AlarmRequest(), { action, ...of })
        return links.ask(MaintenanceService, MaintenanceService.methods.alarm, request, {
          ...checked(options, OPTIONS_OF.call),
          repeatable: true,
        })
      }
      const { alarms } = await ask(AlarmAction.GET, new etcdserverpb.AlarmMember())
      for (const alarm of alarms) await ask(AlarmAction.DEACTIVATE, alarm)
    },
    defragment: async (options) => {
      const { defragment } = MaintenanceService.methods
      await links.ask(MaintenanceService, defragment, new etcdserverpb.DefragmentRequest(), {
        ...checked(options, OPTIONS_OF.call),
        local: true,
      })
    },
    snapshot: async function* (options = {}) {
      const { signal } = checked(options, OPTIONS_OF.signal)
      const { snapshot } = MaintenanceService.methods
      const over = signal ?? new AbortController().signal
      const parts = links.stream(MaintenanceService, snapshot, new etcdserverpb.SnapshotRequest(), over)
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
  withJson({ id, name, peerUrls, clientUrls, isLearner })
