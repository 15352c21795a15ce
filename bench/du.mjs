// Time of `quorate du --depth=3`, and of the slowest read beside it. Run after a build, on a quiet machine:
//
//   node bench/du.mjs [--keys 1000000]
import { cpus } from 'node:os'
import { parseArgs } from 'node:util'
import { Operator, fill } from '../dist-test/test/integration/inspect/support.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { sized } from './support/brief.mjs'

const { values: options } = parseArgs({ options: { keys: { type: 'string', default: sized('1000000', '1000') } } })
const KINDS = ['pods', 'events', 'secrets', 'leases', 'configmaps']
/** Neighbours in key order are far apart in memory. */
const keyAt = (i) => `/registry/${KINDS[i % 5]}/namespace-${i % 997}/object-${(i * 7919) % 1_000_003}`

const workbench = new Workbench()
try {
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  await fill(client, Number(options.keys), keyAt, 'value')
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
  console.log(`${total.keys} keys, Node ${process.version}, ${cpus().length} x ${cpus()[0].model.trim()}`)
  console.log(`du: ${Math.round(duMs)} ms; slowest read beside it: ${Math.round(await reading)} ms`)
} finally {
  await workbench.close()
}
