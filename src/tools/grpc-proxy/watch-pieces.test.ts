import t from 'tap'
import { type Key, NO_LEASE } from '../../base/index.js'
import { seededRandom, seedsToRun } from '#support/base.js'
import { encodeKeyValue, etcdserverpb, messageOf, mvccpb } from '../../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import { revisionOf, split } from './watch-pieces.js'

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
    Array.from(split(messageOf(etcdserverpb.WatchResponse, { events }), pieces))
    const joined = pieces.flatMap((piece) => piece.events)
    t.ok(joined.length === events.length && joined.every((event, i) => event === events[i]), `seed ${seed}`)
    let last = 0
    for (const piece of pieces) {
      const revisions = piece.events.map(revisionOf)
      const sizeBytes = piece.events.reduce((sum, { length }) => sum + length, 0)
      t.ok(revisions[0]! > last && (sizeBytes <= PROXY_LIMITS.joinedBytes || new Set(revisions).size === 1))
      last = revisions.at(-1)!
    }
  }
})
