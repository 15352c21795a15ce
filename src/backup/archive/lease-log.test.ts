import t from 'tap'
import { matches } from '#support/match.ts'
import { leaseId } from '../../base/index.ts'
import { decodeLeases, encodeLeases, leasesAt, type LeaseListing, grantedTtlAt } from './lease-log.ts'

const ids = (...pairs: [number, number][]) => new Map(pairs.map(([id, ttl]) => [leaseId(BigInt(id)), ttl]))
const listing = (timeMs: number, previousMs: number, isWhole: boolean, ...pairs: [number, number][]): LeaseListing =>
  decodeLeases(encodeLeases(previousMs, ids(...pairs)), timeMs, isWhole)!

const listings = [
  listing(10, 0, true, [1, 5], [2, 60], [-3, 9_000_000_000]),
  listing(20, 15, false, [1, 0], [4, 7]),
  // A listing of another archiver, then one of the first again.
  listing(30, 0, true, [2, 60], [4, 7], [-3, 9_000_000_000]),
  listing(40, 35, false, [2, 0]),
]

t.test('finds the leases that existed both before and after the point in time', async (t) => {
  const at = (pointMs: number): number[] | undefined => {
    const leases = leasesAt(listings, pointMs)
    return leases && [...leases.keys()].map(Number).sort((a, b) => a - b)
  }
  t.equal(at(9), undefined, 'nobody had looked')
  t.same(at(10), [-3, 1, 2])
  t.same(at(14), [-3, 1, 2], 'at 15 lease 1 was still there')
  t.same(at(16), [-3, 2], 'it ended between 15 and 20')
  t.same(at(20), [-3, 2, 4])
  t.same(at(36), [-3, 4])
  t.same(at(Infinity), [-3, 4])
})

t.test('takes the TTL from the last listing before the point in time, else from the first after it', async (t) => {
  const of = (id: number, pointMs: number) => grantedTtlAt(listings, leaseId(BigInt(id)), pointMs)
  t.same([of(1, 5), of(1, 12), of(1, 99), of(4, 0), of(9, 99)], [5, 5, 5, 7, undefined])
})

t.test('rejects invalid lists', async (t) => {
  for (const length of [0, 7, 9, 16, 23, 25]) t.equal(decodeLeases(new Uint8Array(length), 1, true), undefined)
  t.equal(decodeLeases(Buffer.alloc(24, 0xff), 1, true), undefined, 'a negative time')
  matches(t, decodeLeases(new Uint8Array(8), 1, true), { ttls: new Map() })
})
