import t from 'tap'
import { HandClock } from '#support/env.ts'
import { etcdserverpb, messageOf } from '../../proto/index.ts'
import { PROXY_LIMITS } from './limits.ts'
import { RangeCache } from './range-cache.ts'

const range = (key: string, end = '') =>
  messageOf(etcdserverpb.RangeRequest, { key: Buffer.from(key, 'latin1'), rangeEnd: Buffer.from(end) })
const at = (revision: number, sizeBytes = 1) => ({ revision, bytes: new Uint8Array(sizeBytes) })

t.test('a response serves its own token, for a limited time', async (t) => {
  const clock = new HandClock()
  const cache = new RangeCache(clock)
  const keep = cache.reserve('', range('a'))
  keep(at(2))
  keep(at(1))
  t.strictSame(
    ['', undefined, 'x'].map((token) => cache.get(token, range('a'))?.revision),
    [2, undefined, undefined],
  )
  clock.skip(PROXY_LIMITS.cacheAgeMs)
  t.equal(cache.get('', range('a')), undefined)
})

t.test('a write removes overlapping ranges, also those still being read', async (t) => {
  for (const [read, written, stays] of [
    [range('a'), range('a'), false],
    [range('a'), range('a\0'), true],
    [range('a', 'c'), range('b'), false],
    [range('a', 'c'), range('c'), true],
    [range('a', '\0'), range('\xff\xff'), false],
    [range('z'), range('\0', '\0'), false],
  ] as const) {
    const cache = new RangeCache(new HandClock())
    const keep = cache.reserve('', read)
    cache.invalidate(written)
    cache.reserve('', read)
    keep(at(1))
    t.equal(cache.get('', read) !== undefined, stays)
  }
})

t.test('entries and bytes are bounded', async (t) => {
  const cache = new RangeCache(new HandClock())
  for (let i = 0; i < 3000; i++) cache.reserve('', range(`${i}`))(at(1))
  t.equal(cache.size, PROXY_LIMITS.cacheEntries)
  const largest = at(1, PROXY_LIMITS.cacheEntryBytes)
  for (const key of 'abcdefghij') cache.reserve('', range(key))(largest)
  t.equal(cache.size, PROXY_LIMITS.cacheBytes / PROXY_LIMITS.cacheEntryBytes - 1)
})
