// Implements `ClusterApi`.

import type { MemberId } from '../base/index.js'
import { etcdserverpb } from '../proto/index.js'
import type { ClusterApi, MemberInfo } from './admin-api.js'
import { type CallOptions, EtcdError } from './api.js'
import { withJson } from './data.js'
import type { MethodOf, ServiceName, UnaryOptions } from './link.js'
import type { Links } from './links.js'
import { OPTIONS_OF, checked } from './options.js'
import { requestFor } from './requests.js'

const { AlarmAction, ClusterService, MaintenanceService } = etcdserverpb

export const clusterOf = (links: Links): ClusterApi => {
  const callsOf =
    (service: ServiceName) =>
    async <Req extends object, Res>(
      method: MethodOf<Req, Res, 'unary'>,
      fields: NoInfer<Partial<Req>>,
      options?: CallOptions,
      kind?: UnaryOptions,
    ): Promise<Res> =>
      links.unary(service, method, requestFor(method, fields), { ...checked(options, OPTIONS_OF.call), ...kind })
  const [cluster, maintenance] = [callsOf(ClusterService), callsOf(MaintenanceService)]
  const { alarm, defragment, moveLeader, snapshot, status } = MaintenanceService.methods
  const { methods } = ClusterService

  return {
    members: async (options) => {
      const { members } = await cluster(methods.memberList, { linearizable: true }, options, { repeatable: true })
      return members.map(infoOf)
    },
    status: async (options) => {
      const found = await maintenance(status, {}, options, { repeatable: true, local: true })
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
      const { member } = await cluster(methods.memberAdd, { peerUrls: [...peerUrls], isLearner }, options)
      return infoOf(member ?? new etcdserverpb.Member())
    },
    removeMember: async (id, options) => {
      await cluster(methods.memberRemove, { id: id as MemberId }, options)
    },
    updateMember: async (id, peerUrls, options) => {
      await cluster(methods.memberUpdate, { id: id as MemberId, peerUrls: [...peerUrls] }, options)
    },
    promoteMember: async (id, options) => {
      await cluster(methods.memberPromote, { id: id as MemberId }, options)
    },
    moveLeader: async (to, options) => {
      await maintenance(moveLeader, { targetId: to as MemberId }, options)
    },
    disarm: async (options) => {
      const send = (fields: Partial<etcdserverpb.AlarmRequest>): Promise<etcdserverpb.AlarmResponse> =>
        maintenance(alarm, fields, options, { repeatable: true })
      const { alarms } = await send({ action: AlarmAction.GET })
      for (const raised of alarms) await send({ action: AlarmAction.DEACTIVATE, ...raised })
    },
    defragment: async (options) => {
      await maintenance(defragment, {}, options, { local: true })
    },
    snapshot: async function* (options = {}) {
      const { signal } = checked(options, OPTIONS_OF.signal)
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
