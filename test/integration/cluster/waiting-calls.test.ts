// JSON calls at a member that serves health checks, but is not ready.
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { matches } from '#support/match.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const key = btoa('k')
const post = ({ clientUrl }: ClusterMember, path: string, body: object): Promise<Response> =>
  fetch(clientUrl + path, { method: 'POST', body: JSON.stringify(body) })
const isLive = ({ clientUrl }: ClusterMember): Promise<boolean> =>
  fetch(`${clientUrl}/livez`).then(
    ({ ok }) => ok,
    () => false,
  )

for (const state of ['new', 'auto'] as const) {
  t.test(`calls wait for the leader of a restarted member in state ${state}, and streams go on`, async (t) => {
    const cluster = await new Workbench(t).startCluster({ size: 2, kind: 'quorate' })
    const [one, two] = cluster.members as [ClusterMember, ClusterMember]
    await Promise.all([one.kill(), two.kill()])
    one.launch({ state })
    await waitFor('health checks', () => isLive(one))
    const calls = Promise.all([
      post(one, '/v3/watch', { create_request: { key, start_revision: 1 } }),
      post(one, '/v3/kv/put', { key, value: btoa('v'.repeat(500_000)) }),
      post(one, '/v3beta/kv/range', { key, count_only: true }),
    ])
    const version = fetch(`${one.clientUrl}/version`)
    if (state === 'auto') await version
    matches(t, await (await fetch(`${one.clientUrl}/quorate/journal`)).json(), { name: one.name })
    t.equal((await fetch(`${one.clientUrl}/ui`)).status, 503)
    await two.start()
    const responses = [...(await calls), await version]
    t.same(
      responses.map(({ status }) => status),
      [200, 200, 200, state === 'auto' ? 503 : 200],
    )
    // Longer than a port waits for the requests of a handler that it has replaced.
    await sleep(1200)
    await post(one, '/v3/kv/deleterange', { key })
    let events = ''
    for await (const bytes of responses[0]!.body! as AsyncIterable<Uint8Array>) {
      events += Buffer.from(bytes).toString()
      if (events.includes('DELETE')) break
    }
    t.ok(events.includes('DELETE'))
  })
}
