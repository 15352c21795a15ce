// The rows of noisy-neighbour.mjs. Each has three steps, which get `{ cluster, port, client, own }` of the leader:
//
//   load      fills the store
//   prepare   returns the function that is measured, which resolves with the number of its calls that failed
//   verify    throws unless the request had its effect
import { fileURLToPath } from 'node:url'
import { waitFor } from '../../test/support/wait.ts'
import { sized } from './brief.mjs'
import { RawClient } from './raw-client.mjs'
import { RANGE, TXN, bytesAt, leasedPutRequest, putRequest, rangeRequest, txnOfPuts, txnOfRanges } from './requests.mjs'

const KEYS = { key: Buffer.from('/registry/'), range_end: Buffer.from('/registry0') }
const LIST = rangeRequest(KEYS.key, KEYS.range_end)
const LEASE = 9
const TXN_OPERATIONS = 128
const TXN_BYTES = 1_000_000
const LOADERS = 4
const LOAD_WAIT = { timeoutMs: 60_000 }
const CALL_OPTIONS = { timeoutMs: 100_000 }
const LISTS = sized(50, 2)

const keyOf = (i) => Buffer.from(`/registry/${String(i).padStart(7, '0')}`)
const text = (number) => number.toLocaleString('en')

/** Returns the rows by name. `scale` multiplies their numbers of keys. */
export function heavyRows(scale) {
  const scaled = (keys) => Math.ceil(keys * scale)
  return {
    txn: transaction(scaled(10_000), true),
    'read-txn': transaction(scaled(10_000), false),
    delete: deletion(scaled(500_000)),
    lease: revocation(scaled(200_000)),
    cold: coldRevocation(scaled(400)),
    lists: lists(scaled(10_000)),
  }
}

function transaction(keys, writes) {
  const valueBytes = 100
  const ranges = Array(writes ? TXN_OPERATIONS - 1 : TXN_OPERATIONS).fill(LIST)
  const puts = writes ? [putRequest(Buffer.from('k'), Buffer.from('v'))] : []
  const request = Buffer.concat([txnOfRanges(ranges), txnOfPuts(puts)])
  return {
    title: `transaction of ${ranges.length} ranges of ${text(keys)} keys${writes ? ' and a put' : ', read-only'}`,
    load: (site) => fill(site, keys, (i) => putRequest(keyOf(i), bytesAt(i, valueBytes))),
    prepare: (site) => largeReads(site, 1, TXN, request, ranges.length * keys * valueBytes),
  }
}

function deletion(keys) {
  return {
    title: `delete of ${text(keys)} keys`,
    load: (site) => fill(site, keys, (i) => putRequest(keyOf(i), bytesAt(i, 20))),
    prepare: (site) => () => failuresOf(site, 'KV/DeleteRange', KEYS),
    verify: verifyDeleted,
  }
}

function revocation(keys) {
  return {
    title: `end of a lease with ${text(keys)} keys`,
    load: async (site) => {
      await grant(site)
      await fill(site, keys, (i) => leasedPutRequest(keyOf(i), bytesAt(i, 20), LEASE))
    },
    prepare: (site) => () => revoke(site),
    verify: verifyDeleted,
  }
}

/** Puts a large value between any two small ones, so that each small one needs a read of its own. */
function coldRevocation(keys) {
  const logged = (server, pattern) => waitFor(`line ${pattern}`, () => pattern.exec(server.log) ?? false, LOAD_WAIT)
  return {
    title: `end of a lease with ${text(keys)} keys, a \`prev_kv\` watcher, cold disk`,
    // etcd reads through a memory map, which this benchmark cannot slow down.
    isOnlyForQuorate: true,
    // Frequent snapshots during the load keep the values out of the log that a restart applies again.
    quorateFlags: ['--snapshot-count=20'],
    nodeFlags: ['--require', fileURLToPath(new URL('slow-disk.cjs', import.meta.url))],
    load: async (site) => {
      await grant(site)
      await fill(site, 2 * keys, (i) =>
        i % 2 === 0
          ? leasedPutRequest(keyOf(i), bytesAt(i, 20), LEASE)
          : putRequest(Buffer.from(`/other/${i}`), bytesAt(i, 250_000)),
      )
      // A restart empties the members' own caches. They read all values once after it.
      await site.cluster.stop()
      await site.cluster.start(['--snapshot-count=10000', '--log-level=info'])
      for (const server of site.cluster.servers) await logged(server, /checked all values/)
    },
    prepare: async (site) => {
      const watch = site.client.stream('Watch/Watch')
      watch.send({ create_request: { ...KEYS, prev_kv: true } })
      await watch.next()
      for (const { pid } of site.cluster.servers) process.kill(pid, 'SIGUSR2')
      return async () => {
        const failed = await revoke(site)
        for (let seen = 0; seen < keys;) {
          const { events } = await watch.next(CALL_OPTIONS.timeoutMs)
          if (!events.every((event) => event.prev_kv?.value.length > 0)) throw new Error('a previous value is missing')
          seen += events.length
        }
        return failed
      }
    },
    verify: async ({ cluster, port }) => {
      const leader = cluster.servers.find((server) => server.port === port)
      process.kill(leader.pid, 'SIGUSR2')
      const reads = Number((await logged(leader, /slow disk: (\d+) reads/))[1])
      if (reads < keys / 2) throw new Error(`the disk was not cold: only ${reads} reads were slowed down`)
    },
  }
}

function lists(keys) {
  const valueBytes = 10_000
  return {
    title: `${LISTS} concurrent lists of ${text((keys * valueBytes) / 1e6)} MB`,
    quorateFlags: ['--quorate-memory-limit=512MiB'],
    load: (site) => fill(site, keys, (i) => putRequest(keyOf(i), bytesAt(i, valueBytes))),
    prepare: (site) => largeReads(site, LISTS, RANGE, LIST, keys * valueBytes),
  }
}

/** Each call has its own connection and discards the response. A response shorter than `bytesMin` is a failure. */
async function largeReads({ port, own }, calls, method, request, bytesMin) {
  const clients = await Promise.all(Array.from({ length: calls }, () => RawClient.open(port).then(own)))
  return async () => {
    const sizes = await Promise.all(clients.map((client) => client.call(method, request).catch(() => 0)))
    return sizes.filter((bytes) => bytes < bytesMin).length
  }
}

/** Makes the puts `putOf(0)` to `putOf(count - 1)` in transactions, and repeats those that fail. */
async function fill({ port, own }, count, putOf) {
  const client = own(await RawClient.open(port))
  let next = 0
  const load = async () => {
    while (next < count) {
      const puts = []
      for (
        let bytes = 0;
        next < count && puts.length < TXN_OPERATIONS && bytes < TXN_BYTES;
        bytes += puts.at(-1).length
      )
        puts.push(putOf(next++))
      const attempt = () => client.call(TXN, txnOfPuts(puts)).catch(() => false)
      await waitFor('successful transaction of the load', attempt, LOAD_WAIT)
    }
  }
  await Promise.all(Array.from({ length: LOADERS }, load))
}

const grant = ({ client }) => client.call('Lease/LeaseGrant', { ID: LEASE, TTL: 3600 })
const revoke = (site) => failuresOf(site, 'Lease/LeaseRevoke', { ID: LEASE })
const failuresOf = async ({ client }, method, request) =>
  (await client.attempt(method, request, CALL_OPTIONS)).ok ? 0 : 1

async function verifyDeleted({ client }) {
  const { count } = await client.call('KV/Range', { ...KEYS, count_only: true }, CALL_OPTIONS)
  if (Number(count) > 0) throw new Error(`${count} keys are left`)
}
