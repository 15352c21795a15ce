import t from 'tap'
import { memberId } from '../../base/index.ts'
import { PeerLiveness } from './peer-liveness.ts'

const setup = () => {
  const state = { isHeard: true, reports: 0 }
  const liveness = new PeerLiveness(memberId(2n), { hears: () => state.isHeard, onGone: () => void state.reports++ })
  liveness.onMet({ incarnationId: 7n, failsOverFast: true, leaderPriority: 0, electionMs: 0 })
  return { state, liveness }
}

t.test('gone needs both: ended streams and a refused dial, in either order', async (t) => {
  const { state, liveness } = setup()
  liveness.onDialFailed(false)
  t.equal(state.reports, 0, 'a firewall in one direction')
  state.isHeard = false
  liveness.check()
  t.equal(state.reports, 1)
  liveness.onMet({ incarnationId: 7n, failsOverFast: true, leaderPriority: 0, electionMs: 0 })
  liveness.check()
  liveness.onDialFailed(true)
  t.equal(state.reports, 1, 'reset connections, and silence')
  liveness.onDialFailed(false)
  t.equal(state.reports, 2)
})

t.test('another process proves the end of the first', async (t) => {
  const { state, liveness } = setup()
  liveness.onMet({ incarnationId: 8n, failsOverFast: false, leaderPriority: 0, electionMs: 0 })
  t.same([state.reports, liveness.failsOverFast], [1, false])
})
