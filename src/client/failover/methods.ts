// Tells what a call of etcd's API does to the cluster. A method that is not listed counts as a write.

import { etcdserverpb } from '../../proto/index.js'
import type { ServiceName } from '../link/link.js'

export interface Effect {
  /** The call changes nothing, so it may be executed twice. */
  readonly isRead: boolean
  /** One member can respond without a quorum. */
  readonly isLocal: boolean
}

const WRITE: Effect = { isRead: false, isLocal: false }
const READ: Effect = { isRead: true, isLocal: false }
const LOCAL_READ: Effect = { isRead: true, isLocal: true }

const EFFECTS: Readonly<Record<string, Effect>> = {
  AuthStatus: READ,
  Leader: READ,
  LeaseLeases: READ,
  LeaseTimeToLive: READ,
  RoleGet: READ,
  RoleList: READ,
  UserGet: READ,
  UserList: READ,
  Hash: LOCAL_READ,
  HashKV: LOCAL_READ,
  Status: LOCAL_READ,
  Defragment: { isRead: false, isLocal: true },
}

export function effectOf(service: ServiceName, method: { readonly name: string }, request: unknown): Effect {
  const { RangeRequest, MemberListRequest, AlarmRequest, AlarmAction } = etcdserverpb
  if (request instanceof RangeRequest) return request.serializable ? LOCAL_READ : READ
  if (request instanceof MemberListRequest) return request.linearizable ? READ : LOCAL_READ
  if (request instanceof AlarmRequest) return request.action === AlarmAction.GET ? READ : WRITE
  return service.name === 'quoratepb.Inspect' ? LOCAL_READ : (EFFECTS[method.name] ?? WRITE)
}
