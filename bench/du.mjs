// Time of `quorate du --depth=3`, and of the slowest read beside it. Run on a quiet machine:
//
//   npm run bench -- du [--keys 1000000]
import { Operator, fill } from '../dist-test/test/integration/inspect/support.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const options = readOptions({ keys: sized(1000000, 1000) })
const KINDS = ['pods', 'events', 'secrets', 'leases', 'configmaps']
/** Neighbours in key order are far apart in memory. */
const keyAt = (i) => `/registry/${KINDS[i % 5]}/namespace-${i % 997}/object-${(i * 7919) % 1_000_003}`

const workbench = new Workbench()
async function measure() {
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  await fill(client, options.keys, keyAt, 'value')
  let isMeasuring = true
  const slowestRead = async () => {
    let slowestMs = 0
    while (isMeasuring) {
      const startedMs = performance.now()
      await client.get('a')
      slowestMs = Math.max(slowestMs, performance.now() - startedMs)
    }
    return slowestMs
  }
  const reading = slowestRead()
  const startedMs = performance.now()
  const { total } = await operator.json('du', '--depth=3')
  const duMs = performance.now() - startedMs
  isMeasuring = false
  return { keys: Number(total.keys), ms: duMs, 'slowest read beside it, ms': await reading }
}
await compare({ ...options, contenders: ['quorate'], setups: [{ title: 'du' }], measure })
await workbench.close()
