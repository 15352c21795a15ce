import t from 'tap'
import { memberId } from '../../base/index.ts'
import { EMPTY_CONFIGURATION } from './configuration.ts'
import { QuorumContact } from './contact.ts'

t.test('a node is in touch while its leader is, or while a quorum takes part in an election', async (t) => {
  const members = { ...EMPTY_CONFIGURATION, voters: [1n, 2n, 3n, 4n, 5n].map(memberId) }
  const contact = new QuorumContact()
  const silenceAfter = (ticks: number): number => {
    for (let i = 0; i < ticks; i++) contact.tick()
    return contact.silence(members, memberId(1n))
  }
  t.equal(silenceAfter(10), 10)
  contact.onVoteMessage(memberId(2n))
  t.equal(silenceAfter(2), 12, 'two of five are no quorum')
  contact.onVoteMessage(memberId(3n))
  t.equal(silenceAfter(1), 3, 'the oldest message of the quorum counts')
  contact.onLed(8)
  t.equal(silenceAfter(0), 3, 'a leader without a quorum changes nothing')
  contact.onLed(0)
  t.equal(silenceAfter(1), 1)
})
