import t from 'tap'
import { type Answer, type Plan, type PlaceUrls, type Seen, UNREAD, decide } from './beginning.js'

const PLACES = ['http://a', 'http://b', 'http://c']

const empty = (place: PlaceUrls, from: string): Answer => {
  const plan: Plan = { token: 't', founders: PLACES, expected: PLACES.length, from }
  return { name: place, place, stage: { kind: 'empty', plan, nonce: `nonce of ${place}` } }
}

/** Decision of the first founder, when the founders know these states of the archive. */
const decided = (own: string, ...others: (string | Seen)[]) => {
  const seen = others.map((from, i): [PlaceUrls, Seen] => {
    const place = PLACES[i + 1]!
    return [place, typeof from === 'string' ? empty(place, from) : from]
  })
  return decide(empty(PLACES[0]!, own), new Map(seen))
}

t.test('founders begin only with the same state of the archive', async (t) => {
  t.match(decided('5', '5', '5'), { kind: 'agree', beginning: { plan: { from: '5' } } })
  t.match(decided('5', '5', '6'), { kind: 'wait', why: /http:\/\/c has another plan: it begins with 6/ })
  t.match(decided('5', '5', ''), { kind: 'wait', why: /begins with nothing, this member with 5/ })
  t.match(decided('5', UNREAD, '5'), { kind: 'wait', why: /an archive that it has not read yet/ })
})

t.test('the archive is read once all other founders are there, and never for a cluster that runs', async (t) => {
  t.same(decided(UNREAD, UNREAD, UNREAD), { kind: 'read' })
  t.same(decided(UNREAD, '5', UNREAD), { kind: 'read' })
  t.match(decided(UNREAD, UNREAD, { absent: 'refused' }), { kind: 'wait' })
  t.match(decided(UNREAD, UNREAD, { silent: 'i/o timeout' }), { kind: 'wait' })
  const led: Answer = { name: 'c', place: PLACES[2]!, stage: { kind: 'led', clusterId: '1', hasLeader: true } }
  t.match(decided(UNREAD, UNREAD, led), { kind: 'join' })
})
