import t from 'tap'
import { matches } from '#support/match.ts'
import { memberId } from '../../base/index.ts'
import { Code, type PeerNetwork, PeerUnavailable, silentLogger } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import { PeerQueries } from './peer-queries.ts'
import { queryStatus } from './query-status.ts'

const OTHER = memberId(2n)

/** Queries of member 1, to which the other member always gives `outcome`. */
function answered(outcome: object) {
  const warnings: string[] = []
  const requests: unknown[] = []
  const query = async (_id: unknown, _method: unknown, request: unknown): Promise<unknown> => {
    requests.push(request)
    if (outcome instanceof Error) throw outcome
    return outcome
  }
  const queries = new PeerQueries({
    self: memberId(1n),
    network: { query: query as PeerNetwork<never>['query'] },
    logger: { ...silentLogger, warn: (message) => void warnings.push(message) },
    requestTimeoutMs: 1000,
  })
  return { queries, warnings, requests }
}

t.test('a member that does not answer has no hash, which is logged', async (t) => {
  const { queries, warnings } = answered(new PeerUnavailable('down'))
  t.equal(await queries.hashOf(OTHER, 7), undefined)
  t.same(warnings, ['failed hash kv request'])
})

t.test('a learner that asks for its promotion learns the reason for a refusal or delay', async (t) => {
  const { queries, requests } = answered({ status: queryStatus(undefined) })
  t.equal(await queries.becomeVoter(OTHER), undefined)
  matches(t, requests, [{ id: 1n, isRunning: true }])

  const reasonFor = (outcome: object) => answered(outcome).queries.becomeVoter(OTHER)
  for (const refusal of [errors.learnerNotReady, errors.memberNotFound]) {
    t.equal(await reasonFor({ status: queryStatus(refusal, errors.memberNotFound) }), refusal)
  }
  t.equal(await reasonFor({ status: queryStatus(errors.notLeader) }), errors.noLeader)
  t.equal(await reasonFor(new PeerUnavailable('down')), errors.noLeader)
  matches(t, await reasonFor(new PeerUnavailable('unknown', { cause: { code: Code.unimplemented } })), {
    code: Code.failedPrecondition,
    message: 'the leader runs etcd, which promotes nobody by itself',
  })
  await t.rejects(reasonFor(new TypeError('a bug')), TypeError)
})
