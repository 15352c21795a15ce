import t from 'tap'
import { index, memberId, term } from '../../base/index.ts'
import { Membership, RowBuffer } from '../../core/apply/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { publishRequest } from '../requests.ts'
import { PublishedVoters } from './published-voters.ts'

const [FIRST, SECOND] = [memberId(1n), memberId(2n)]
const URLS = ['http://m1:2379']

function membershipOf(size: number, learner?: number): Membership {
  const membership = new Membership(new RowBuffer(), 1)
  for (let i = 1; i <= size; i++) {
    const peerUrls = [`http://m${i}:2380`]
    membership.add({ id: memberId(BigInt(i)), peerUrls, isLearner: i === learner, name: `m${i}`, clientUrls: [] })
  }
  return membership
}

t.test('only one of three or more voters has served', async (t) => {
  const hasServed = (membership: Membership): boolean => {
    const voters = new PublishedVoters(membership, { applied: index(4) }, [])
    membership.setAttributes(FIRST, 'm1', URLS)
    return voters.has(FIRST)
  }
  t.ok(hasServed(membershipOf(3)))
  t.notOk(hasServed(membershipOf(3, 3)), 'two voters and a learner')
  t.notOk(hasServed(membershipOf(4, 1)), 'a learner')
})

t.test('attributes in the log count before they are applied', async (t) => {
  const data = etcdserverpb.InternalRaftRequestCodec.encode(publishRequest(FIRST, 'm1', URLS))
  const [membership, node] = [membershipOf(3), { applied: index(4) }]
  const voters = new PublishedVoters(membership, node, [{ type: 0, term: term(2), index: index(5), data }])
  t.same([voters.has(FIRST), voters.has(SECOND)], [true, false])
  t.same(membership.get(FIRST)?.clientUrls, [], 'the state is unchanged')
  node.applied = index(5)
  t.notOk(voters.has(FIRST), 'from then on the state decides')
})
