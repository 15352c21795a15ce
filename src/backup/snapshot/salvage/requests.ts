// Extracts the compares, puts and deletes of a logged request, from all branches of its transactions.

import { decodeLogEntryRequest, type etcdserverpb, isLegacyRequest, raftpb } from '../../../proto/index.ts'

export interface LoggedOperations {
  readonly compares: etcdserverpb.Compare[]
  readonly puts: etcdserverpb.PutRequest[]
  readonly deletes: etcdserverpb.DeleteRangeRequest[]
}

/** Returns undefined for an entry that holds no request. */
export function loggedRequestOf({ type, data }: raftpb.Entry): etcdserverpb.InternalRaftRequest | undefined {
  if (type !== raftpb.EntryType.EntryNormal || data.length === 0 || isLegacyRequest(data)) return undefined
  return decodeLogEntryRequest(data)
}

/** Returns undefined for an entry that holds no request. */
export function loggedOperationsOf(entry: raftpb.Entry): LoggedOperations | undefined {
  const request = loggedRequestOf(entry)
  if (request === undefined) return undefined
  const parts: LoggedOperations = { compares: [], puts: [], deletes: [] }
  const add = ({ requestPut, requestDeleteRange, requestTxn }: Operation): void => {
    if (requestPut !== undefined) parts.puts.push(requestPut)
    if (requestDeleteRange !== undefined) parts.deletes.push(requestDeleteRange)
    if (requestTxn === undefined) return
    for (const compare of requestTxn.compare) parts.compares.push(compare)
    for (const op of [...requestTxn.success, ...requestTxn.failure]) add(op)
  }
  add({ requestPut: request.put, requestDeleteRange: request.deleteRange, requestTxn: request.txn })
  return parts
}

type Operation = Pick<etcdserverpb.RequestOp, 'requestPut' | 'requestDeleteRange' | 'requestTxn'>
