import t from 'tap'
import { memberId } from '../../base/index.js'
import { PeerLiveness } from './peer-liveness.js'

const setup = () => {
  const state = { isHeard: true, reports: 0 }
  const presence = new PeerLiveness(memberId(2n), { hears: () => state.isHeard, onGone: () => void state.reports++ })
  presence.onMet({ incarnationId: 7n, failsOverFast: true, leaderPriority: 0, electionMs: 0 })
  return { state, presence }
}

t.test('gone needs both: ended streams and a refused dial, in either order', async (t) => {
  const { state, presence } = setup()
  presence.onDialFailed(false)
  t.equal(state.reports, 0, 'a firewall in one direction')
  state.isHeard = false
  presence.check()
  t.equal(state.reports, 1)
  presence.onMet({ incarnationId: 7n, failsOverFast: true, leaderPriority: 0, electionMs: 0 })
  presence.check()
  presence.onDialFailed(true)
  t.equal(state.reports, 1, 'reset connections, and silence')
  presence.onDialFailed(false)
  t.equal(state.reports, 2)
})

t.test('another process proves the end of the first', async (t) => {
  const { state, presence } = setup()
  presence.onMet({ incarnationId: 8n, failsOverFast: false, leaderPriority: 0, electionMs: 0 })
  t.same([state.reports, presence.failsOverFast], [1, false])
})
