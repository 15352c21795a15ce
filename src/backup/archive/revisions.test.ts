import t from 'tap'
import { keyOf, NO_LEASE } from '../../base/index.ts'
import { encodeDeletion, encodeKeyValue, mvccpb } from '../../proto/index.ts'
import { type KeyChange, RevisionJoiner } from './revisions.ts'

const put = (key: string, revision: number): Uint8Array => {
  const event = new mvccpb.Event()
  event.kv = encodeKeyValue(keyOf(Buffer.from(key)), revision, revision, 1, Buffer.from('v'), NO_LEASE)
  return mvccpb.EventCodec.encode(event)
}
const del = (key: string, revision: number): Uint8Array => {
  const event = new mvccpb.Event()
  event.type = 1
  event.kv = encodeDeletion(keyOf(Buffer.from(key)), revision)
  return mvccpb.EventCodec.encode(event)
}

/** Collects `main.sub` of the reported changes. */
const taking = (revisions: RevisionJoiner) => {
  const out: string[] = []
  const done = (changes: readonly KeyChange[]): void => {
    for (const { main, sub, isDelete } of changes) out.push(`${main}.${sub}${isDelete ? 't' : ''}`)
  }
  return {
    take: (events: Uint8Array[], fragment = false) => {
      out.length = 0
      const joined = revisions.take(events, fragment, done)
      return `${joined} ${revisions.complete}: ${out.join(' ')}`
    },
  }
}

t.test('reports a revision when all of its events have arrived', async (t) => {
  const revisions = new RevisionJoiner(4)
  const { take } = taking(revisions)
  t.equal(take([put('a', 5)]), 'ok 5: 5.0')
  t.equal(take([put('a', 6), del('b', 6), put('a', 7)]), 'ok 7: 6.0 6.1t 7.0')
  t.equal(take([put('a', 8), put('b', 8)], true), 'ok 7: ')
  t.equal(take([put('c', 8), put('a', 9)], true), 'ok 8: 8.0 8.1 8.2')
  t.equal(take([put('b', 9)]), 'ok 9: 9.0 9.1')
  t.equal(take([]), 'ok 9: ')
})

t.test('another watch repeats the incomplete revision', async (t) => {
  const revisions = new RevisionJoiner(4)
  const { take } = taking(revisions)
  take([put('a', 5), put('a', 6)], true)
  revisions.restart()
  t.equal(take([put('a', 5)], true), 'ok 5: ')
  t.equal(take([put('a', 6), put('b', 6)]), 'ok 6: 6.0 6.1')
})

t.test('detects gaps and other histories', async (t) => {
  t.equal(taking(new RevisionJoiner(4)).take([put('a', 6)]), 'gap 4: ')
  t.equal(taking(new RevisionJoiner(4)).take([put('a', 5), put('a', 7)]), 'gap 5: 5.0')
  const revisions = new RevisionJoiner(4)
  const { take } = taking(revisions)
  take([put('a', 5), put('b', 5)])
  for (const again of [[put('x', 5)], [put('a', 5)], [put('a', 5), put('b', 5), put('c', 5)]]) {
    revisions.restart()
    t.equal(take([...again, put('a', 6)]), 'other-history 5: ')
  }
  revisions.restart()
  t.equal(take([put('a', 5), put('b', 5), put('a', 6)]), 'ok 6: 6.0')
})
