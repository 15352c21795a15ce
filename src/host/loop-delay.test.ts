import t from 'tap'
import { until } from '#support/base.js'
import { loopDelay } from './loop-delay.js'

t.test('measures a blocked event loop', async (t) => {
  const delay = loopDelay()
  t.equal(delay.maxSeconds, 0, 'nothing was sampled yet')
  await until(() => delay.count > 0)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
  await until(() => delay.maxSeconds > 0.09)
  t.ok(delay.quantileSeconds(0.999) > 0.09)
  t.ok(delay.quantileSeconds(0.5) <= delay.maxSeconds && delay.meanSeconds <= delay.maxSeconds)
  delay.reset()
  t.equal(delay.maxSeconds, 0)
  delay.close()
})
