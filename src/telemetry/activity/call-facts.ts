// Extracts the client's identity and the key from a call, cut to a bounded length.

import { EMPTY_BYTES, type Key, keyFromByteRange } from '../../base/index.ts'
import type { Caller, ServerCall } from '../../env/index.ts'
import { etcdserverpb, quoratepb, v3electionpb, v3lockpb } from '../../proto/index.ts'

/** Length to which a client's user, certificate name and agent are cut for `quorate top` and for limit rules. */
export const CLIENT_TEXT_MAX = 128
/** Length to which keys are cut for `quorate top`. */
export const KEY_BYTES_MAX = 256

/** The fields of `quoratepb.ClientIdentity`; each is empty if it is unknown. */
export type ClientName = Readonly<quoratepb.ClientIdentity>

export function clientNameOf({ metadata, peer, commonName = '' }: ServerCall, caller: Caller): ClientName {
  const name = new quoratepb.ClientIdentity()
  name.user = caller.kind === 'user' ? cut(caller.name) : ''
  name.certificate = cut(commonName)
  // Without its port, the address is the same for all connections of a client.
  const colon = peer.lastIndexOf(':')
  name.address = colon < 0 ? peer : peer.startsWith('[') ? peer.slice(1, colon - 1) : peer.slice(0, colon)
  name.agent = cut(metadata.get('user-agent') ?? '')
  return name
}

/** Copies a long text: a slice would keep all of it in memory. */
const cut = (text: string): string =>
  text.length <= CLIENT_TEXT_MAX ? text : Buffer.from(text.slice(0, CLIENT_TEXT_MAX)).toString()

export interface CallKey {
  /** The key, or the start of the range; empty for a call without keys. */
  readonly key: Key
  readonly isSingle: boolean
}

const NO_KEY: CallKey = { key: '' as Key, isSingle: false }

/** Returns the key to which a call is attributed. A transaction uses its first operation, or else its first compare. */
export function callKeyOf(request: unknown): CallKey {
  while (request instanceof etcdserverpb.TxnRequest) {
    const op = request.success[0] ?? request.failure[0]
    request = op?.requestPut ?? op?.requestDeleteRange ?? op?.requestRange ?? op?.requestTxn ?? request.compare[0]
  }
  if (
    request instanceof etcdserverpb.RangeRequest ||
    request instanceof etcdserverpb.DeleteRangeRequest ||
    request instanceof etcdserverpb.Compare
  )
    return callKey(request.key, request.rangeEnd)
  if (request instanceof etcdserverpb.PutRequest || request instanceof v3lockpb.UnlockRequest)
    return callKey(request.key)
  if (request instanceof v3lockpb.LockRequest || request instanceof v3electionpb.CampaignRequest)
    return callKey(request.name)
  return NO_KEY
}

const callKey = (key: Uint8Array, rangeEnd: Uint8Array = EMPTY_BYTES): CallKey => ({
  key: keyFromByteRange(key, 0, Math.min(key.length, KEY_BYTES_MAX)),
  isSingle: key.length > 0 && rangeEnd.length === 0,
})
