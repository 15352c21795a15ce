// `quorate du` on a million keys: it answers within two seconds, and the member serves other calls meanwhile.
import t from 'tap'
import { fill, Operator, type Du } from '../../integration/inspect/support.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

t.setTimeout(10 * 60_000)
const KEYS = 1_000_000
const KINDS = ['pods', 'events', 'secrets', 'leases', 'configmaps']

t.test('a million keys', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const operator = new Operator(workbench, server.endpoint)
  const client = await operator.connect()
  // Neighbours in key order are far apart in memory.
  await fill(
    client,
    KEYS,
    (i) => `/registry/${KINDS[i % 5]}/namespace-${i % 997}/object-${(i * 7919) % 1_000_003}`,
    'value',
  )
  let isMeasuring = true
  const reads = (async () => {
    const tookMs = []
    while (isMeasuring) {
      const startedMs = performance.now()
      await client.get('a')
      tookMs.push(performance.now() - startedMs)
    }
    return tookMs
  })()
  const startedMs = performance.now()
  const { total, prefixes } = await operator.json<Du>('du', '--depth=3')
  const duMs = performance.now() - startedMs
  isMeasuring = false
  const slowestMs = Math.max(...(await reads))
  t.same([total.keys, prefixes[1]!.keys, prefixes.length], [KEYS, KEYS / 5, 30])
  t.ok(duMs < 2000, `the whole command took ${Math.round(duMs)} ms`)
  t.ok(slowestMs < 250, `the slowest read meanwhile took ${Math.round(slowestMs)} ms`)

  const stop = new AbortController()
  const usage = (signal?: AbortSignal): Promise<string> =>
    fetch(`${server.url}/v3/quorate/usage`, { method: 'POST', body: '{}', ...(signal && { signal }) }).then(
      (response) => response.text(),
      () => 'aborted',
    )
  const crowd = Array.from({ length: 17 }, () => usage(stop.signal))
  t.match(await Promise.race(crowd), 'etcdserver: too many requests', 'the 17th call at once is refused')
  stop.abort()
  await waitFor('room after the others have left', async () => (await usage()).includes(`"keys":"${KEYS}"`))
})
