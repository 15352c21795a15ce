import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { until } from '#support/base.ts'
import { loopDelay } from './loop-delay.ts'
import { lacks } from '#support/host/platform.ts'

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

t.test('a loop that sleeps has a sample without delay for each 5 ms', async (t) => {
  const delay = loopDelay()
  await sleep(500)
  await setImmediate()
  t.ok(delay.count * (5 + 1000 * delay.meanSeconds) >= 480, `${delay.count} samples cover the time`)
  delay.close()
})

t.test('measures a stop of a sleeping process', { skip: lacks.signals }, async (t) => {
  const script = `
    import { loopDelay, systemClock } from ${JSON.stringify(new URL('./index.ts', import.meta.url).href)}
    const delay = loopDelay()
    systemClock.every(100, () => undefined)
    process.stdin.on('data', () => setImmediate(() => console.log(delay.maxSeconds)))
    systemClock.after(50, () => console.log('asleep'))`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script])
  t.teardown(() => void child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  await sleep(20)
  child.kill('SIGSTOP')
  await sleep(700)
  child.kill('SIGCONT')
  child.stdin.write('\n')
  t.ok(Number(String(await once(child.stdout, 'data'))) > 0.3)
})
