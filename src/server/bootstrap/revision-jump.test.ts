import t from 'tap'
import { memberId } from '../../base/index.ts'
import type { OpenedMemberLog } from '../../member/index.ts'
import { type MemberRecord, encodeMemberJson, messageOf, raftpb } from '../../proto/index.ts'
import { jumpOrder, pendingJump } from './revision-jump.ts'

const SELF: MemberRecord = {
  id: memberId(2n ** 64n - 2n),
  peerUrls: ['http://a:1'],
  isLearner: false,
  name: 'a&b',
  clientUrls: ['http://a:2'],
}

/** The order for SELF, as 0.12.0 wrote it into the log. */
const STORED = Buffer.concat([
  Buffer.from('0800100218feffffffffffffffff01227d', 'hex'),
  Buffer.from(
    '{"id":18446744073709551614,"peerURLs":["http://a:1"],"name":"a\\u0026b","clientURLs":["http://a:2"],' +
      '"bumpRevision":1000000000}',
  ),
])

/** Returns a log that ends with `data` at index 9. */
const logOf = (data: Uint8Array, commit = 9, type: number = raftpb.EntryType.EntryConfChange): OpenedMemberLog =>
  ({ recovered: { hardState: { commit }, entries: [{ type, index: 9, data }] } }) as unknown as OpenedMemberLog

const encoded = (change: raftpb.ConfChange): Uint8Array => raftpb.ConfChangeCodec.encode(change)

const withContext = (text: string): Uint8Array => encoded(messageOf(raftpb.ConfChange, { context: Buffer.from(text) }))

t.test('the order has the bytes of 0.12.0, and a start finishes the jump of that release', async (t) => {
  t.equal(Buffer.from(encoded(jumpOrder(SELF, 1_000_000_000))).toString('hex'), STORED.toString('hex'))
  t.equal(pendingJump(logOf(STORED)), 1_000_000_000)
})

t.test('no other end of a log orders a jump', async (t) => {
  const proposed = Object.assign(jumpOrder(SELF, 5), { id: 7n })
  const logs: Record<string, OpenedMemberLog> = {
    'an uncommitted order': logOf(STORED, 8),
    'a normal entry': logOf(STORED, 9, raftpb.EntryType.EntryNormal),
    'a change with the ID of a request': logOf(encoded(proposed)),
    'a removal by etcd, which has no context': logOf(withContext('')),
    'a member': logOf(withContext(encodeMemberJson(SELF))),
    'a name that looks like the field': logOf(withContext(encodeMemberJson({ ...SELF, name: '","bumpRevision":5}' }))),
  }
  for (const [name, log] of Object.entries(logs)) t.equal(pendingJump(log), 0, name)
})
