import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { EndpointPool, PooledEndpoint } from './endpoint-pool.ts'

const endpoint = (name: string, priority = 0, weight = 0): PooledEndpoint =>
  new PooledEndpoint(name, 1, `${name}:1`, { priority, weight })

/** Counts how often each endpoint is picked. */
const counts = (pool: EndpointPool, picks: number): Record<string, number> => {
  const found: Record<string, number> = {}
  for (let i = 0; i < picks; i++) {
    const name = pool.pick()?.hostname ?? 'none'
    found[name] = (found[name] ?? 0) + 1
  }
  return found
}

t.test('without weights the endpoints take turns', async (t) => {
  const pool = new EndpointPool([endpoint('a'), endpoint('b'), endpoint('c')], seededRandom(7))
  t.same(counts(pool, 9), { a: 3, b: 3, c: 3 })
  pool.endpoints[1]!.isActive = false
  t.same(counts(pool, 8), { a: 4, c: 4 })
})

t.test('uses a lower priority only when all endpoints of the higher one have failed', async (t) => {
  const [a, b, c] = [endpoint('a', 2), endpoint('b', 1), endpoint('c', 1)]
  const pool = new EndpointPool([a, b, c], seededRandom(7))
  t.same(counts(pool, 4), { b: 2, c: 2 })
  b.isActive = c.isActive = false
  t.same(counts(pool, 4), { a: 4 })
  a.isActive = false
  t.equal(pool.pick(), undefined)
  c.isActive = true
  t.equal(pool.pick(), c)
})

t.test('weights are shares of the connections; endpoints without one get almost none', async (t) => {
  const pool = new EndpointPool([endpoint('a', 0, 30), endpoint('b', 0, 10), endpoint('c')], seededRandom(7))
  const { a = 0, b = 0, c = 0 } = counts(pool, 40_000)
  t.ok(Math.abs(a / b - 3) < 0.2, `${a} to ${b}`)
  t.ok(c > 200 && c < 800, String(c))
})
