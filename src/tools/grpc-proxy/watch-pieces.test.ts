import t from 'tap'
import { type Key, NO_LEASE } from '../../base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { encodeDeletion, encodeKeyValue, etcdserverpb, messageOf, mvccpb } from '../../proto/index.ts'
import { PROXY_LIMITS } from './limits.ts'
import { lowerHeaderRevisions, eventRevisionOf, splitWatchResponse } from './watch-pieces.ts'

t.test('pieces have whole revisions in order, and only a single revision exceeds the limit', async (t) => {
  for (const seed of seedsToRun(10)) {
    const random = seededRandom(seed)
    let revision = 2
    const events = Array.from({ length: 30 }, () => {
      revision += random.below(2)
      const value = new Uint8Array(random.chance(50) ? 10 : random.below(PROXY_LIMITS.joinedBytes / 1.5))
      const kv = encodeKeyValue('k' as Key, 2, revision, 1, value, NO_LEASE)
      return mvccpb.EventCodec.encode({ type: 0, kv, prevKv: undefined })
    })
    const pieces: etcdserverpb.WatchResponse[] = []
    Array.from(splitWatchResponse(messageOf(etcdserverpb.WatchResponse, { events }), pieces))
    const joined = pieces.flatMap((piece) => piece.events)
    t.ok(joined.length === events.length && joined.every((event, i) => event === events[i]), `seed ${seed}`)
    let last = 0
    for (const piece of pieces) {
      const revisions = piece.events.map(eventRevisionOf)
      const sizeBytes = piece.events.reduce((sum, { length }) => sum + length, 0)
      t.ok(revisions[0]! > last && (sizeBytes <= PROXY_LIMITS.joinedBytes || new Set(revisions).size === 1))
      last = revisions.at(-1)!
    }
  }
})

t.test('each piece names the revision of its last event, and fragments that of their whole response', async (t) => {
  const header = messageOf(etcdserverpb.ResponseHeader, { revision: 99, raftTerm: 7 })
  const piece = (fragment: boolean, ...revisions: number[]) => {
    const kvs = revisions.map((revision) => encodeDeletion('k' as Key, revision))
    const events = kvs.map((kv) => mvccpb.EventCodec.encode({ type: 1, kv, prevKv: undefined }))
    return messageOf(etcdserverpb.WatchResponse, { header, fragment, events })
  }
  const headersOf = (...pieces: etcdserverpb.WatchResponse[]): string[] => {
    lowerHeaderRevisions(pieces, 8)
    return pieces.map(({ header }) => `${header!.revision} in ${header!.raftTerm}`)
  }
  t.same(headersOf(piece(false, 2, 3), piece(false, 5), piece(false, 6, 8)), ['3 in 7', '5 in 7', '8 in 7'])
  t.same(headersOf(piece(true, 2, 3), piece(true, 3), piece(false, 3, 8)), ['8 in 7', '8 in 7', '8 in 7'])
})
