import t from 'tap'
import { rejects } from '#support/match.ts'
import { waitFor } from './wait.ts'

const HOUR_MS = 3_600_000

t.test('a wait outlasts a step of the wall clock, as after a suspension of the machine', async (t) => {
  let probes = 0
  t.capture(Date, 'now', () => probes * HOUR_MS)
  t.equal(await waitFor('third probe', () => ++probes === 3), true)
})

t.test('a wait that times out names what it lacks', async (t) => {
  const waiting = waitFor('leader', () => false, { timeoutMs: 20, detail: () => 'in term 2' })
  await rejects(t, waiting, { message: 'no leader within 20 ms in term 2' })
})
