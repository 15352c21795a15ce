import t from 'tap'
import { NO_MEMBER, memberId } from '../../base/index.ts'
import { PEER_LIMITS } from './limits.ts'
import { PeerMetrics } from './peer-metrics.ts'
import { TestMetrics } from '#support/net/peer.ts'

const idOf = (n: number) => memberId(BigInt(n))

t.test('strangers beyond the limit share one set of metrics, and members never do', async (t) => {
  const metrics = new PeerMetrics(new TestMetrics(), idOf(1))
  const of = (n: number) => metrics.of(idOf(n))
  metrics.setMembers([idOf(500)], new Set())
  const first = of(2)
  for (let n = 3; n < 2 + PEER_LIMITS.measuredStrangers; n++) of(n)
  t.equal(of(2), first)
  t.not(of(1 + PEER_LIMITS.measuredStrangers), metrics.of(NO_MEMBER))
  t.equal(of(1000), metrics.of(NO_MEMBER))
  t.equal(of(2000), metrics.of(NO_MEMBER))
  t.not(of(500), metrics.of(NO_MEMBER))
})

t.test('late messages of a removed member make no series', async (t) => {
  const recorded = new TestMetrics()
  const metrics = new PeerMetrics(recorded, idOf(1))
  metrics.setMembers([], new Set([idOf(2)]))
  metrics.of(idOf(2)).sentFailures.inc()
  t.equal(recorded.values.size, 0)
})
