// Recognises v2 requests (etcdserverpb.Request) in logs of etcd 3.4 and 3.5, which also hold InternalRaftRequests
// without any marker of the type.

import { MalformedMessage } from './malformed.ts'
import { DEPTH_MAX, Reader } from './reader.ts'

const ID_TAG = 0x08
const METHOD_TAG = 0x12
const METHODS = new Set(['PUT', 'POST', 'DELETE', 'QGET', 'SYNC'])

/**
 * True when the content of a normal log entry is a v2 request: its field 2 is then the text of a method, which an
 * InternalRaftRequest has never held there. False for bytes that are no message at all. Go writes fields in ascending
 * order: only a message that begins with field 1 or 2 can have a method, so most requests are told by their first byte.
 */
export const isLegacyRequest = (bytes: Uint8Array, start = 0, end = bytes.length): boolean => {
  if (bytes[start] !== ID_TAG && bytes[start] !== METHOD_TAG) return false
  const r = new Reader(bytes, start, end, DEPTH_MAX)
  try {
    while (r.pos < end) {
      const tag = r.tag(end)
      if (tag === METHOD_TAG) return METHODS.has(r.string(end, 'etcdserverpb.Request.Method'))
      r.skip(tag, end)
    }
    return false
  } catch (error) {
    if (error instanceof MalformedMessage) return false
    throw error
  }
}
