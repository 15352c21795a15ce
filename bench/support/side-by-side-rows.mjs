// The rows of side-by-side.mjs. `prepare({ port, client, own })` fills the store, and returns the function that is
// measured. That does `count` units of work, and rejects if one fails.
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { finished } from 'node:stream/promises'
import { WebSocket } from 'ws'
import { waitFor } from '../../test/support/wait.ts'
import { LoadConnection, targetOf } from './load-connection.mjs'
import {
  GRANT,
  LOCK,
  PUT,
  RANGE,
  TXN,
  UNLOCK,
  WATCH,
  bytesAt,
  leaseGrantRequest,
  lockRequest,
  putRequest,
  rangeRequest,
  singleRangeRequest,
  txnOfPuts,
  txnOfRanges,
  unlockRequest,
  watchCreateRequest,
} from './requests.mjs'
import { textOf } from './rounds.mjs'

const CLIENTS = 8
const SOCKETS = 10
/** Changes that a resuming watcher is behind. */
const BACKLOG = 10_000
const PATIENCE = { timeoutMs: 200_000, intervalMs: 5 }

const keyOf = (i) => Buffer.from(`k/${i}`)
const hundred = (make) => Array.from({ length: 100 }, (_, i) => make(i))
const GET = singleRangeRequest(keyOf(0), false)
const LIST = rangeRequest(Buffer.from('k/'), Buffer.from('k0'))
const GETS = txnOfRanges(hundred((i) => singleRangeRequest(keyOf(i), false)))
const JSON_KEY = keyOf(0).toString('base64')

/** Returns a row for each size, which replaces the # in `title`. `counts` holds the amount of work by size. */
const rowsOf = (title, counts, prepare, proxy = false) =>
  Object.entries(counts).map(([size, count]) => ({
    title: title.replace('#', textOf(Number(size))),
    prepare: (site) => prepare(site, Number(size)),
    count,
    proxy,
  }))

/** Each kind of work with a small and a large input. */
export const ROWS = [
  rowsOf('proxy, put of # bytes', { 1000: 6000, 1_000_000: 150 }, puts, true),
  rowsOf('proxy, get of # bytes', { 1000: 6000, 1_000_000: 400 }, reads(1, RANGE, GET), true),
  rowsOf('Lock, # contenders', { 2: 700, 20: 1500 }, locks),
  rowsOf('JSON, put of # bytes', { 100: 3000, 100_000: 300 }, jsonPuts),
  rowsOf('JSON, get of # bytes', { 100: 3000, 100_000: 500 }, jsonGets),
  rowsOf(`${SOCKETS} WebSockets, events of # bytes`, { 100: 1500, 100_000: 80 }, socketEvents),
  rowsOf('# watchers resume one after the other', { 400: 400, 4000: 4000 }, resumingWatchers),
  rowsOf('list of 100 keys of # bytes', { 20: 4000, 5000: 600 }, reads(100, RANGE, LIST)),
  rowsOf('transaction of 100 gets of # bytes', { 20: 1500, 5000: 600 }, reads(100, TXN, GETS)),
]

/** Returns work that `clients` share, each with one call at a time. `call` gets the number of its client. */
function shared(call, clients = CLIENTS) {
  return (count) =>
    Promise.all(
      Array.from({ length: clients }, async (_, i) => {
        while (count-- > 0) await call(i)
      }),
    )
}

function puts({ client }, bytes) {
  const put = putRequest(keyOf(0), bytesAt(0, bytes))
  return shared(() => client.call(PUT, put))
}

function reads(keys, path, message) {
  return async ({ client }, bytes) => {
    for (let i = 0; i < keys; i++) await client.call(PUT, putRequest(keyOf(i), bytesAt(i, bytes)))
    return shared(async () => {
      if ((await client.call(path, message)) < keys * bytes) throw new Error('a response lacks values')
    })
  }
}

async function locks({ client }, contenders) {
  for (let i = 0; i < contenders; i++) await client.call(GRANT, leaseGrantRequest(i + 1, 3600))
  return shared(async (i) => {
    await client.call(LOCK, lockRequest('lock', i + 1))
    await client.call(UNLOCK, unlockRequest('lock', i + 1))
  }, contenders)
}

function posts({ port, own }, path, message) {
  const agent = new Agent({ keepAlive: true })
  own({ close: () => agent.destroy() })
  const body = Buffer.from(JSON.stringify(message))
  return shared(async () => {
    const [response] = await once(
      request({ host: '127.0.0.1', port, path, agent, method: 'POST' }).end(body),
      'response',
    )
    await finished(response.resume())
    if (response.statusCode !== 200) throw new Error(`${path}: status ${response.statusCode}`)
  })
}

function jsonPuts(site, bytes) {
  return posts(site, '/v3/kv/put', { key: JSON_KEY, value: bytesAt(0, bytes).toString('base64') })
}

async function jsonGets(site, bytes) {
  await puts(site, bytes)(1)
  return posts(site, '/v3/kv/range', { key: JSON_KEY })
}

async function socketEvents(site, bytes) {
  let missing = 0
  for (let i = 0; i < SOCKETS; i++) {
    const socket = new WebSocket(`ws://127.0.0.1:${site.port}/v3/watch`)
    site.own({ close: () => socket.terminate() })
    await once(socket, 'open')
    socket.send(JSON.stringify({ create_request: { key: JSON_KEY } }))
    await once(socket, 'message')
    // A server that stops sends an error instead of a result.
    socket.on('message', (text) => (missing -= JSON.parse(text).result?.events.length ?? 0))
  }
  return async (count) => {
    missing = count * SOCKETS
    await puts(site, bytes)(count)
    await waitFor('events', () => missing === 0, PATIENCE)
  }
}

/** As Go's client does after a restart of its member, creates each watcher when the one before is confirmed. */
async function resumingWatchers({ port, client, own }) {
  const value = Buffer.from('changed value')
  for (let from = 0; from < BACKLOG; from += 100)
    await client.call(TXN, txnOfPuts(hundred((i) => putRequest(keyOf(from + i), value))))
  return async (count) => {
    let [sent, events] = [0, 0]
    const next = () => watchCreateRequest(keyOf(sent++ % BACKLOG), Buffer.alloc(0), 2)
    const connection = new LoadConnection(targetOf(port), {
      onMessage: (id, bytes, start, end) => {
        if (bytes.subarray(start, end).includes(value)) events++
        else if (sent < count) connection.send(id, next())
      },
      onEnd: () => undefined,
    })
    await own(connection).open()
    connection.openStream(WATCH, next())
    await waitFor('events', () => events === count, PATIENCE)
    connection.close()
  }
}
