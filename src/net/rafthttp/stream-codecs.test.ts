import t from 'tap'
import { hexId, index, memberId, term } from '../../base/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { MalformedMessage, raftpb } from '../../proto/index.ts'
import { entries, message } from '#support/net/peer.ts'
import { RecordReader } from './records.ts'
import { type StreamKind, encoderOf, parserOf } from './stream-codecs.ts'

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 2000)
const SEED = runSeed()
const { MessageType } = raftpb
const FROM = memberId(0x9a82fd8f1de25217n)
const TO = memberId(0xdb467a8c1bc99f90n)

const open = (kind: StreamKind) => {
  const messages: raftpb.Message[] = []
  return { messages, reader: new RecordReader(parserOf(kind, FROM, TO, (arrived) => messages.push(arrived))) }
}

const bytesOf = (text: string): Buffer => Buffer.from(text.replace(/\s/g, ''), 'hex')

t.test('reads what members of etcd 3.7 and 3.5 have sent on a message stream', async (t) => {
  const { messages, reader } = open('message')
  reader.push(
    bytesOf(`
      000000000000001e 0811 1090bfa6dec1d19ea3db01 1897a489eff1b1bfc19a01 2002 2801 3003
      0000000000000002 0808
    `),
  )
  // etcd 3.5 writes every field of its link heartbeat.
  reader.push(bytesOf('000000000000001a 0808 1000 1800 2000 2800 3000 4000 4a0a12080a02280010001800'))
  t.equal(messages.length, 1, 'link heartbeats are not for consensus')
  const [vote] = messages as [raftpb.Message]
  t.equal(vote.type, MessageType.MsgPreVote)
  t.same([hexId(vote.from), hexId(vote.to)], [hexId(FROM), hexId(TO)])
  t.same([vote.term, vote.logTerm, vote.index], [2, 1, 3])
})

t.test('reads what a leader of etcd 3.7 has sent on a msgapp stream', async (t) => {
  const { messages, reader } = open('msgapp')
  const bytes = bytesOf(`
    02 0000000000000026
       0803 1090bfa6dec1d19ea3db01 1897a489eff1b1bfc19a01 2002 2801 3003 3a0410021804 4003
    01 0000000000000000 0000000000000004
    01 0000000000000001 000000000000001d
       1002 1805 2217 a2060a0882b484aaf5d4e88b52 a251070a05332e372e30
       0000000000000004
    00
    01 0000000000000000 0000000000000005
  `)
  for (const byte of bytes) reader.push(Uint8Array.of(byte))
  t.same(
    messages.map(({ type, from, to, term: of, logTerm, index: at, commit, entries: list }) => [
      ...[type, from === FROM && to === TO, of, logTerm, at, commit],
      list.map((entry) => `${entry.term}/${entry.index}: ${entry.data.length}`),
    ]),
    [
      [MessageType.MsgApp, true, 2, 1, 3, 3, ['2/4: 0']],
      [MessageType.MsgApp, true, 2, 2, 4, 4, []],
      [MessageType.MsgApp, true, 2, 2, 4, 4, ['2/5: 23']],
      [MessageType.MsgApp, true, 2, 2, 5, 5, []],
    ],
  )
})

t.test('writes appends as etcd does: whole messages only where the log does not go on', async (t) => {
  const encoder = encoderOf('msgapp')
  const kinds = (fields: Partial<raftpb.Message>): number => {
    const parts: Uint8Array[] = []
    encoder.encode(message(MessageType.MsgApp, FROM, TO, fields), parts)
    return parts[0]![0]!
  }
  const [old, now] = [term(6), term(7)]
  t.equal(kinds({ index: index(3), logTerm: old, entries: entries(4, 2, 5) }), 2, 'the first one')
  t.equal(kinds({ index: index(5), logTerm: now, entries: entries(6, 3, 5) }), 1)
  t.equal(kinds({ index: index(8), logTerm: now }), 1, 'only the commit index')
  t.equal(kinds({ index: index(7), logTerm: now }), 2, 'a probe')
  t.equal(kinds({ index: index(7), logTerm: now, entries: entries(8, 1, 5) }), 1)
  t.equal(kinds({ index: index(8), logTerm: now, term: term(8) }), 2, 'a later term')
})

t.test(`random messages survive both streams, in pieces of any size, SEED=${SEED}`, async (t) => {
  const random = seededRandom(SEED)
  for (const kind of ['message', 'msgapp'] as const) {
    const encoder = encoderOf(kind)
    const { messages, reader } = open(kind)
    const sent: raftpb.Message[] = []
    const parts: Uint8Array[] = []
    let last = 0
    for (let i = 0; i < ROUNDS / 4; i++) {
      const at = random.below(5) === 0 ? random.below(99) : last
      const list = entries(at + 1, random.below(4), random.below(300))
      last = at + list.length
      const logTerm = term(7 - Number(random.below(5) === 0))
      const fields = { index: index(at), logTerm, entries: list, commit: index(random.below(99)) }
      sent.push(message(MessageType.MsgApp, FROM, TO, fields))
      encoder.encode(sent.at(-1)!, parts)
      if (random.below(3) === 0) parts.push(encoder.heartbeat)
    }
    const bytes = Buffer.concat(parts)
    for (let pos = 0; pos < bytes.length;) {
      const size = 1 + random.below(random.below(4) === 0 ? 5000 : 20)
      reader.push(bytes.subarray(pos, (pos += size)))
    }
    const asBytes = (list: readonly raftpb.Message[]): string[] =>
      list.map((one) => Buffer.from(raftpb.MessageCodec.encode(one)).toString('hex'))
    t.same(asBytes(messages), asBytes(sent), kind)
  }
})

t.test(`garbage ends a stream with MalformedMessage alone, SEED=${SEED}`, async (t) => {
  const random = seededRandom(SEED)
  let refused = 0
  for (let i = 0; i < ROUNDS; i++) {
    const kind = i % 2 === 0 ? 'message' : 'msgapp'
    const encoder = encoderOf(kind)
    const parts: Uint8Array[] = []
    for (let k = random.below(4); k >= 0; k--) {
      encoder.encode(message(MessageType.MsgApp, FROM, TO, { entries: entries(1, random.below(3), 20) }), parts)
    }
    const bytes = Buffer.concat(parts)
    for (let k = random.below(6); k >= 0; k--) bytes[random.below(bytes.length)] = random.below(256)
    const { reader } = open(kind)
    try {
      for (let pos = 0; pos < bytes.length; pos += 50) reader.push(bytes.subarray(pos, pos + 50))
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
      refused++
    }
  }
  t.ok(refused > ROUNDS / 20, `${refused} of ${ROUNDS}`)
})

t.test('refuses a length beyond the limit before the bytes arrive', async (t) => {
  t.throws(() => open('message').reader.push(bytesOf('0000000020000001')), MalformedMessage)
  t.throws(() => open('message').reader.push(bytesOf('ffffffffffffffff')), MalformedMessage)
  t.throws(() => open('msgapp').reader.push(bytesOf('02 0000000020000001')), MalformedMessage)
  t.throws(() => open('msgapp').reader.push(bytesOf('01 0000000000000002 0000000020000001')), MalformedMessage)
  t.throws(() => open('msgapp').reader.push(bytesOf('03')), MalformedMessage)
  const { reader } = open('message')
  reader.push(bytesOf('0000000020000000'))
  t.notOk(reader.isDone, 'memory is taken as bytes arrive')
})
