import t from 'tap'
import { type Steps, finish } from '../core/mvcc/index.js'
import type { Status } from '../env/index.js'
import { errors, etcdserverpb } from '../proto/index.js'
import type { Limits } from './limits/index.js'
import { withLimits } from './limits-wiring.js'

/** `none` is a check that has nothing to do for the request. */
type Verdict = Status | 'admits' | 'none'

/** Returns the refusal, and the checks that have run. */
function check(byLimits: Verdict, byMember: Verdict) {
  const ran: string[] = []
  function* steps(name: string, verdict: Status | 'admits'): Steps<Status | undefined> {
    yield
    ran.push(name)
    return verdict === 'admits' ? undefined : verdict
  }
  const admit = (name: string, verdict: Verdict) => () => (verdict === 'none' ? undefined : steps(name, verdict))
  const limits: Pick<Limits, 'admit'> = { admit: admit('limits', byLimits) }
  const both = withLimits(limits as Limits, admit('member', byMember))(new etcdserverpb.InternalRaftRequest())
  return [both === undefined ? 'none' : finish(both), ...ran]
}

t.test('a write must pass the limits and then the check of the member; the first refusal counts', async (t) => {
  const { noSpace, tooManyRequests } = errors
  t.strictSame(check('admits', 'admits'), [undefined, 'limits', 'member'])
  t.strictSame(check('admits', noSpace), [noSpace, 'limits', 'member'])
  t.strictSame(check(tooManyRequests, noSpace), [tooManyRequests, 'limits'])
  t.strictSame(check(tooManyRequests, 'none'), [tooManyRequests, 'limits'])
  t.strictSame(check('none', noSpace), [noSpace, 'member'])
  t.strictSame(check('none', 'none'), ['none'])
})
