import t from 'tap'
import { memberId } from '../../base/index.ts'
import { MalformedRecord } from '../format/errors.ts'
import { decodeV2Store, encodeV2Store } from './v2-store.ts'

t.test('the v2 store round-trips membership', async (t) => {
  const membership = {
    members: [
      {
        id: memberId(0x0eb6497f14c595den),
        peerUrls: ['http://a:1', 'http://b:2?x=<&>'],
        isLearner: false,
        name: 'm1',
        clientUrls: ['http://a:3'],
      },
      { id: memberId(0xfcb394b6a691b599n), peerUrls: ['http://c:1'], isLearner: true, name: '', clientUrls: [] },
    ],
    removed: [memberId(5n), memberId(0xffff_ffff_ffff_ffffn)],
    clusterVersion: '3.5.0',
  }
  const bytes = encodeV2Store(membership)
  t.same(decodeV2Store(bytes), membership)
  const text = Buffer.from(bytes).toString()
  t.match(text, /"eb6497f14c595de":\{"Path":"\/0\/members\/eb6497f14c595de"/, 'ids without padding')
  t.match(text, /\\\\u003c\\\\u0026\\\\u003e/, 'escaped as Go does')
  t.notMatch(text, /"isLearner\\":false/)
  t.same(decodeV2Store(encodeV2Store({ members: [], removed: [], clusterVersion: undefined })), {
    members: [],
    removed: [],
    clusterVersion: undefined,
  })
})

t.test('refuses a malformed v2 store', async (t) => {
  const store = (members: unknown) =>
    JSON.stringify({ Root: { Children: { 0: { Children: { members: { Children: members } } } } } })
  const file = (value: unknown) => ({ Value: JSON.stringify(value), Children: null })
  const cases: [string, string][] = [
    ['not JSON', '{'],
    ['no root', '{}'],
    ['root is a file', '{"Root":{"Value":"","Children":null}}'],
    ['bad id', store({ xyz: { Children: { raftAttributes: file({ peerURLs: [] }) } } })],
    ['member without raftAttributes', store({ 1: { Children: {} } })],
    ['URLs of another type', store({ 1: { Children: { raftAttributes: file({ peerURLs: [1] }) } } })],
    ['attributes not JSON', store({ 1: { Children: { raftAttributes: { Value: '{', Children: null } } } })],
  ]
  for (const [name, text] of cases) t.throws(() => decodeV2Store(Buffer.from(text)), MalformedRecord, name)
  t.throws(() => decodeV2Store(Uint8Array.of(0xff, 0xfe)), MalformedRecord, 'not UTF-8')
  const missing = store({ 1: { Children: { raftAttributes: file({ peerURLs: null }) } } })
  t.same(decodeV2Store(Buffer.from(missing)).members[0]?.peerUrls, [], 'Go writes null for no URLs')
})
