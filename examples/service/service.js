// A small web service that keeps what its instances share in etcd: who they are, their settings, one leader, a lock, and a counter.
import { createServer } from 'node:http'

/** Seconds after which a crashed instance is gone from the list. */
const TTL_S = 10

/**
 * `client` is any etcd client of quorate. Resolves when the service answers at `url`.
 * `work` is called in one instance at a time, again and again.
 */
export async function startService({ client, name, port = 0, work = async () => undefined }) {
  const config = await client.follow('config/')
  const instances = await client.follow('instances/')
  const over = new AbortController()

  const routes = {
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
  await new Promise((resolve) => server.listen(port, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${server.address().port}`

  const registered = keepRegistered(client, name, url, over.signal)
  const leading = lead(client, name, work, over.signal)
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
        await lease.revoke()
      } catch (error) {
        if (!signal.aborted) console.error(`not registered: ${error.message}`)
        await aborted(signal, AbortSignal.timeout(1000))
      }
    }
  }
  return { first, ended: run() }
}

/** Leader election: `work` runs while this instance leads, and must stop when its signal aborts. */
async function lead(client, name, work, signal) {
  while (!signal.aborted) {
    try {
      const leadership = await client.elect('leader', name, { ttl: TTL_S, signal })
      await work(AbortSignal.any([signal, leadership.signal]))
      await aborted(signal, leadership.signal)
      await leadership.resign()
    } catch (error) {
      if (!signal.aborted) console.error(`no election: ${error.message}`)
      await aborted(signal, AbortSignal.timeout(1000))
    }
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
