// A small web service whose instances share a list of themselves, their settings, one leader, a lock, and a counter.
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'

/** Seconds after which a crashed instance is gone from the list. */
const TTL_S = 10

/**
 * Resolves when the service answers at `url`. `client` is any etcd client of quorate. `host` is the name by which others
 * reach this instance; without it, the service listens only on loopback. `work` runs in one instance at a time.
 */
export async function startService({ client, name, host, port = 0, work = report }) {
  const config = await client.follow('config/')
  const instances = await client.follow('instances/')
  const over = new AbortController()

  const routes = {
    // Does not ask the cluster: a probe that needs a quorum would restart every instance during an outage.
    '/healthz': () => ({ name }),
    '/greeting': async () => ({
      text: config.get('config/greeting')?.value ?? 'hello',
      visits: await countVisit(client),
    }),
    '/instances': () => Object.fromEntries([...instances.values()].map(({ key, value }) => [key.split('/')[1], value])),
    '/leader': async () => ({ name: (await client.leader('leader'))?.value }),
    '/migrate': () => migrate(client),
  }
  const server = createServer(async ({ url }, response) => {
    const route = routes[url]
    try {
      response.writeHead(route ? 200 : 404, { 'content-type': 'application/json' })
      response.end(JSON.stringify(route ? await route() : { error: 'not found' }))
    } catch (error) {
      response.destroy(error)
    }
  })
  await new Promise((resolve) => server.listen(port, host ? '0.0.0.0' : '127.0.0.1', resolve))
  const url = `http://${host || '127.0.0.1'}:${server.address().port}`

  const registered = keepRegistered(client, name, url, over.signal)
  const leading = client.lead('leader', (leadership) => work(leadership, client), { value: name, signal: over.signal })
  await registered.first
  return {
    url,
    async close() {
      over.abort()
      await Promise.all([registered.ended, leading])
      config.close()
      instances.close()
      server.closeAllConnections()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}

/** Discovery: a key that lives as long as its lease. After a long disconnection the lease is lost, and another one follows. */
function keepRegistered(client, name, url, signal) {
  let onFirst
  const first = new Promise((resolve) => (onFirst = resolve))
  const run = async () => {
    while (!signal.aborted) {
      try {
        const lease = await client.lease(TTL_S, { signal })
        await client.put(`instances/${name}`, url, { lease })
        onFirst()
        await aborted(signal, lease.signal)
        // Without a quorum, as when all instances stop at once, the lease has to expire instead.
        await lease.revoke({ timeoutMs: 2000 })
      } catch (error) {
        if (!signal.aborted) console.error(`not registered: ${error.message}`)
        await aborted(signal, AbortSignal.timeout(1000))
      }
    }
  }
  return { first, ended: run() }
}

/** The leader's work. The cluster refuses the write of an instance that has lost the leadership without noticing. */
async function report(leadership, client) {
  for (;;) {
    await client.putJson('report', { instances: await client.count('instances/') }, { if: leadership })
    await sleep(1000, undefined, { signal: leadership.signal })
  }
}

/** A counter: no visit is lost, however many instances count at once. */
const countVisit = (client) =>
  client.atomically(async (store) => {
    const visits = Number((await store.get('visits'))?.value ?? 0) + 1
    store.put('visits', String(visits))
    return visits
  })

/** A lock: one instance migrates, the others say who is busy. The condition holds even if the lock is lost meanwhile. */
async function migrate(client) {
  const lock = await client.tryLock('migration')
  if (lock === undefined) return { state: 'busy' }
  try {
    const version = Number((await client.get('schema'))?.value ?? 0) + 1
    const { ok } = await client.txn({
      if: [lock],
      then: [{ put: 'schema', value: String(version) }],
    })
    return { state: ok ? 'done' : 'lost', version }
  } finally {
    await lock.release()
  }
}

const aborted = (...signals) =>
  new Promise((resolve) => {
    const any = AbortSignal.any(signals)
    if (any.aborted) resolve()
    else any.addEventListener('abort', resolve, { once: true })
  })
