// Requests whose lists would take many times their size once decoded, at the smallest memory limit.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type IncomingHttpHeaders, connect } from 'node:http2'
import t, { type Test } from 'tap'
import { LONG_REQUEST_TIMEOUT, Server } from '../../support/server.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { startProxy } from '../proxy/support.js'

const LIMIT_MIB = 192
const TOO_MANY = 'etcdserver: too many operations in txn request'
const skip = process.platform !== 'linux' && 'reads the peak memory from /proc'

const varint = (value: number): number[] => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)])
const field = (number: number, content: Buffer): Buffer =>
  Buffer.concat([Buffer.from([number * 8 + 2, ...varint(content.length)]), content])
const repeated = (count: number, bytes: Buffer): Buffer => Buffer.alloc(count * bytes.length, bytes)
const KEY = field(1, Buffer.from('a'))
const GET = field(2, field(1, KEY))
const PUT = field(2, field(2, KEY))
const nested = (ops: Buffer): Buffer => field(2, field(4, ops))

/** Returns the peak memory without the pages of the executable, which a container can drop. */
function peakMib(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const mib = (name: string): number => Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status)![1]) / 1024
  return mib('VmHWM') - mib('RssFile')
}

/** Sends an encoded transaction, and returns the error's text, or `ok`. */
async function txn(endpoint: string, request: Buffer): Promise<string> {
  const session = connect(`http://${endpoint}`)
  const stream = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.KV/Txn',
    'content-type': 'application/grpc',
  })
  let result = 'no status'
  const note = (headers: IncomingHttpHeaders): void => {
    if (headers['grpc-status'] === '0') result = 'ok'
    else if (headers['grpc-status'] !== undefined) result = decodeURIComponent(String(headers['grpc-message']))
  }
  const head = Buffer.alloc(5)
  head.writeUInt32BE(request.length, 1)
  stream.on('response', note).on('trailers', note).resume()
  await once(stream.end(Buffer.concat([head, request])), 'close')
  session.close()
  return result
}

async function start(t: Test, ...more: string[]) {
  const workbench = new Workbench()
  t.teardown(() => workbench.close())
  const flags = [...LONG_REQUEST_TIMEOUT, `--quorate-memory-limit=${LIMIT_MIB}MiB`, ...more]
  const server = await Server.start({ kind: 'quorate', dataDir: workbench.directory(), flags })
  workbench.own({ close: async () => void (await server.kill()) })
  const json = async (body: string): Promise<string> => {
    const response = await fetch(`${server.url}/v3/kv/txn`, { method: 'POST', body })
    return ((await response.json()) as { message?: string }).message ?? 'ok'
  }
  return { workbench, server, json }
}

t.test('too many operations are refused before they are decoded', { skip }, async (t) => {
  const { workbench, server, json } = await start(t, '--quota-backend-bytes=10000000')
  const gets = repeated(290_000, GET)
  t.equal(await txn(server.endpoint, gets), TOO_MANY)
  t.equal(await txn(server.endpoint, nested(gets)), TOO_MANY)
  t.equal(
    await txn(server.endpoint, nested(Buffer.concat([gets, Buffer.of(0xff)]))).then((text) => /wire-format/.test(text)),
    true,
  )
  const tree = [20, 20, 20].reduce((ops, count) => repeated(count, nested(ops)), repeated(35, GET))
  t.equal(await txn(server.endpoint, tree), 'etcdserver: request is too large')
  t.equal(await json(`{"success":[${'{},'.repeat(1_000_000)}{}]}`), TOO_MANY)
  const proxy = await startProxy(workbench, server.endpoint)
  t.equal(await txn(proxy.endpoint, repeated(220_000, GET)), TOO_MANY)
  t.equal(await txn(server.endpoint, repeated(290_000, PUT)), 'etcdserver: mvcc: database space exceeded', 'as in etcd')
  for (const pid of [server.pid, proxy.child.pid]) t.ok(peakMib(pid) < LIMIT_MIB, `${peakMib(pid)} MiB`)
})

t.test('valid transactions with long lists take turns, and give their memory back', { skip }, async (t) => {
  const { workbench, server, json } = await start(t, '--max-txn-ops=30000')
  const compares = repeated(25_000, field(1, field(3, Buffer.from('a'))))
  const text = JSON.stringify({ compare: new Array(25_000).fill({ key: btoa('a') }) })
  const calls = Array.from({ length: 12 }, (_, i) => (i % 2 === 0 ? txn(server.endpoint, compares) : json(text)))
  t.same(new Set(await Promise.all(calls)), new Set(['ok']))
  await waitFor('free memory', async () =>
    /^quorate_memory_used_bytes\{holder="proposals"\} 0$/m.test(await (await fetch(`${server.url}/metrics`)).text()),
  )
  const proxy = await startProxy(workbench, server.endpoint)
  t.equal(await proxy.client.get('a', { serializable: true }), undefined)
  t.equal(await txn(proxy.endpoint, Buffer.concat([repeated(15_000, GET), PUT])), 'ok')
  t.equal(
    await proxy.client.get('a', { serializable: true }),
    '',
    'a write that the proxy has not read clears its cache',
  )
})
