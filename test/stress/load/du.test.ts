// `quorate du` on a million keys: the member serves other calls meanwhile.
//
// Runs: alone
import t from 'tap'
import { fill, Operator, type Du } from '../../integration/inspect/support.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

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
  const { total, prefixes } = await operator.json<Du>('du', '--depth=3')
  t.same([total.keys, prefixes[1]!.keys, prefixes.length], [KEYS, KEYS / 5, 30])

  const stop = new AbortController()
  const usage = (signal?: AbortSignal): Promise<string> =>
    fetch(`${server.url}/v3/quorate/usage`, { method: 'POST', body: '{}', ...(signal && { signal }) }).then(
      (response) => response.text(),
      () => 'aborted',
    )
  let running = 17
  const crowd = Array.from({ length: running }, () => usage(stop.signal).finally(() => running--))
  t.match(await Promise.race(crowd), /etcdserver: too many requests/, 'the 17th call at once is refused')
  await client.get('a')
  t.ok(running > 0, 'a later read overtakes them')
  stop.abort()
  await waitFor('room after the others have left', async () => (await usage()).includes(`"keys":"${KEYS}"`))
})
