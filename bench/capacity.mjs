// Counts the keys, or the revisions of 10,000 keys, that one member takes in a memory cgroup before it refuses them,
// stops responding or is killed. Keys have 40 bytes and values 16. Needs a build, Linux and the right to make a cgroup:
//
//   node bench/capacity.mjs [--mib 256,1024] [--servers etcd,235b9f2,quorate] [--loads keys,revisions] [--max N]
//
// A server is `etcd`, `quorate` or a released commit. `--max` ends a load early. A member that lives is then killed
// and restarted. If quorate refused, the run also deletes all keys, compacts, and reports whether a new key is accepted.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildRelease } from '../dist-test/test/integration/upgrade/build-release.js'
import { ClusterMember, freeAddress } from '../dist-test/test/support/cluster.js'
import { MemoryGroup } from '../dist-test/test/support/memory-group.js'
import { repositoryRoot } from '../dist-test/test/support/repository.js'
import { LONG_REQUEST_TIMEOUT } from '../dist-test/test/support/server.js'
import { waitFor, within } from '../dist-test/test/support/wait.js'
import { findTool } from '../scripts/tools.mjs'
import { sized } from './support/brief.mjs'
import { RawClient } from './support/raw-client.mjs'
import { TXN, putRequest, txnOfPuts } from './support/requests.mjs'

const { values: options } = parseArgs({
  options: {
    mib: { type: 'string', default: sized('256,1024', '256') },
    servers: { type: 'string', default: sized('etcd,235b9f2,quorate', 'quorate') },
    loads: { type: 'string', default: sized('keys,revisions', 'keys') },
    max: { type: 'string', default: sized('Infinity', '2000') },
  },
})
const PER_TXN = 1000
const REVISED_KEYS = 10_000
const VALUE = Buffer.alloc(16, 'v')
const PATIENCE_MS = 30_000

const keyOf = (i) => `/registry/items/ns-0000/item-${String(i).padStart(11, '0')}`
const putsFrom = (first) =>
  txnOfPuts(Array.from({ length: PER_TXN }, (_, i) => putRequest(Buffer.from(keyOf(first + i)), VALUE)))

function commandOf(server, directory) {
  if (server === 'etcd') return [findTool('etcd', '3.7')]
  if (server === 'quorate') return [process.execPath, join(repositoryRoot, 'bin/quorate.js')]
  return [process.execPath, buildRelease(server, mkdtempSync(join(directory, 'release-')))]
}

const anonymousMib = (pid) => /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1] >> 10

async function freeAll(member, count) {
  const client = member.dial()
  try {
    const until = (what, isDone) =>
      waitFor(what, () => (member.running ? isDone() : Promise.reject(new Error('the member has ended'))), {
        timeoutMs: 4 * PATIENCE_MS,
      })
    const read = (i) => client.attempt('KV/Range', { key: Buffer.from(keyOf(i)) })
    const deleteUpTo = (end) =>
      client.attempt('KV/DeleteRange', { key: Buffer.from('/'), range_end: Buffer.from(keyOf(end)) })
    const advice = /at most (\d+) keys/.exec((await deleteUpTo(count)).failure?.details)
    // The advice is half of what fits, and the largest steps are the hardest.
    const step = advice === null ? count : Math.floor(1.9 * advice[1])
    for (let end = step; end < count + step; end += step) {
      // A request for a million keys can outlast the server's timeout, and is applied all the same.
      await deleteUpTo(end)
      await until('the deletion', async () => (await read(Math.min(end, count) - 1)).value?.kvs.length === 0)
    }
    if ((await restartOf(member)) === 'FAILS') throw new Error('no restart after the deletions')
    await until('a read', async () => (await read(0)).ok)
    await client.call('KV/Compact', { revision: (await read(0)).value.header.revision })
    await until('a new key', async () => (await client.attempt('KV/Put', { key: Buffer.from('new') })).ok)
    return `takes new keys after deletions of ${step} keys and a compaction`
  } catch (error) {
    return `NO WAY OUT: ${error.message}`
  } finally {
    client.close()
  }
}

async function restartOf(member) {
  await member.kill()
  member.launch()
  const isUp = async () => !member.running || (await member.client.attempt('KV/Range', { key: Buffer.from('new') })).ok
  await waitFor('the restart', isUp, { timeoutMs: 20 * PATIENCE_MS }).catch(() => member.kill())
  if (!member.running) console.error(member.log.slice(-500))
  return member.running ? `serves with ${anonymousMib(member.pid)} MiB` : 'FAILS'
}

async function fill(member, load) {
  const client = await RawClient.open(member.address.client)
  let [count, residentMib] = [0, 0]
  try {
    for (; count < Number(options.max); count += PER_TXN) {
      await within(
        'a response',
        PATIENCE_MS,
        client.call(TXN, putsFrom(load === 'keys' ? count : count % REVISED_KEYS)),
      )
      residentMib = anonymousMib(member.pid)
    }
    return { count, residentMib, end: 'not full' }
  } catch (error) {
    // The raw client does not report the error's text.
    const isFull = /key index (has reached|is far beyond)/.test(member.log)
    return { count, residentMib, end: isFull ? 'no memory' : error.message.slice(0, 70) }
  } finally {
    client.close()
  }
}

async function measure(server, mib, load) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  const group = new MemoryGroup(mib * 2 ** 20)
  let member
  try {
    if (sized(!group.isEnforced, false)) throw new Error('cannot make a memory cgroup')
    const flags = [`--max-txn-ops=${PER_TXN}`, `--quota-backend-bytes=${2 ** 33}`, ...sized([], LONG_REQUEST_TIMEOUT)]
    const withoutCore = ['-c', 'ulimit -c 0; exec "$@"', 'sh', ...commandOf(server, directory)]
    const command = group.command('sh', withoutCore).flat()
    member = new ClusterMember('default', await freeAddress(), { directory, flags }, { command })
    member.launch({ initialCluster: `default=${member.peerUrl}` })
    await member.ready()
    const result = await fill(member, load)
    if (!/no memory|not full/.test(result.end)) return result
    const restart = await restartOf(member)
    return {
      ...result,
      restart,
      ...(result.end === 'no memory' && {
        then: await freeAll(member, Math.min(result.count, load === 'keys' ? Infinity : REVISED_KEYS)),
      }),
    }
  } finally {
    await member?.kill()
    group.close()
    rmSync(directory, { recursive: true })
  }
}

for (const mib of options.mib.split(',').map(Number))
  for (const load of options.loads.split(','))
    for (const server of options.servers.split(','))
      console.log(JSON.stringify({ mib, load, server, ...(await measure(server, mib, load)) }))
