import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { encodeLosslessText, decodeLosslessText } from './any-text.ts'
import { authpb, etcdserverpb } from './index.ts'

t.test('text of UTF-8 is that text, and other bytes survive', async (t) => {
  for (const text of ['', 'etcd', 'größer', '\u{1f600}', '\ufffd']) {
    t.equal(decodeLosslessText(Buffer.from(text)), text)
    t.same(encodeLosslessText(text), Buffer.from(text))
  }
  t.equal(decodeLosslessText(Buffer.from('a\xffé', 'latin1')), 'a\udcff\udce9')
  t.same(encodeLosslessText('\ud800!'), Buffer.from('\ufffd!'))
  const random = seededRandom()
  // Parts of characters of each size, and bytes that are in none.
  const bytes = [0x41, 0x80, 0xbf, 0xc3, 0xa9, 0xe2, 0x82, 0xed, 0xa0, 0xf0, 0x9f, 0x98, 0xff]
  const texts = new Map<string, string>()
  for (let i = 0; i < 30_000 && texts.size < 10_000; i++) {
    const name = Buffer.from(Array.from({ length: random.below(7) }, () => bytes[random.below(bytes.length)]!))
    const text = decodeLosslessText(name)
    const hex = name.toString('hex')
    if (!encodeLosslessText(text).equals(name) || (texts.get(text) ?? hex) !== hex) t.fail(`${hex}, ${texts.get(text)}`)
    texts.set(text, hex)
  }
  t.equal(texts.size, 10_000)
})

t.test('entries of the log and stored users keep such names', async (t) => {
  const name = Buffer.from([0x75, 0xff, 0xfe])
  const role = Buffer.from([0xc3])
  const user = new authpb.User()
  user.name = name
  user.roles = [decodeLosslessText(role)]
  const stored = authpb.UserCodec.encode(user)
  t.same(stored, Buffer.from([0x0a, 3, ...name, 0x1a, 1, ...role]))
  t.same(authpb.UserCodec.decode(stored).roles, user.roles)
  const request = new etcdserverpb.InternalRaftRequest()
  request.authUserGrantRole = Object.assign(new etcdserverpb.AuthUserGrantRoleRequest(), {
    user: decodeLosslessText(name),
  })
  const entry = etcdserverpb.InternalRaftRequestCodec.encode(request)
  t.ok(Buffer.from(entry).includes(name))
  t.same(etcdserverpb.InternalRaftRequestCodec.decode(entry), request)
  const { AuthUserGrantRoleRequestCodec } = etcdserverpb
  const fromClient = AuthUserGrantRoleRequestCodec.encode(request.authUserGrantRole)
  t.throws(() => AuthUserGrantRoleRequestCodec.decode(fromClient), /contains invalid UTF-8/, 'clients must send UTF-8')
})
