// Counts the keys, or the revisions of 10,000 keys, that one member takes in a memory cgroup: until it refuses them,
// stops responding or is killed. Keys have 40 bytes and values 16. Needs Linux and the right to make a cgroup:
//
//   npm run bench -- capacity [--mib 256,1024] [--contender etcd,235b9f2,quorate] [--loads keys,revisions] [--max N]
//
// A contender is `etcd`, `quorate` or a released commit. `--max` ends a load early. A member that lives is then killed
// and restarted. If quorate refused, the run also deletes all keys, compacts, and reports whether it takes a new key.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildRelease } from '../test/integration/upgrade/build-release.ts'
import { ClusterMember, freeAddress } from '../test/support/cluster.ts'
import { MemoryGroup } from '../test/support/memory-group.ts'
import { PROGRAM } from '../test/support/program.ts'
import { LONG_REQUEST_TIMEOUT } from '../test/support/server.ts'
import { waitFor, within } from '../test/support/wait.ts'
import { findTool } from '../scripts/tools.mjs'
import { memoryOf } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { choices, readOptions } from './support/options.mjs'
import { RawClient } from './support/raw-client.mjs'
import { TXN, putRequest, txnOfPuts } from './support/requests.mjs'
import { compare } from './support/rounds.mjs'

const options = readOptions({
  mib: sized('256,1024', '256'),
  contender: sized('etcd,quorate', 'quorate'),
  loads: sized('keys,revisions', 'keys'),
  max: sized(Infinity, 2000),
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
  if (server === 'quorate') return PROGRAM
  return [process.execPath, buildRelease(server, mkdtempSync(join(directory, 'release-')))]
}

async function freeAll(member, count) {
  const client = member.dial()
  try {
    const until = (what, isDone) =>
      waitFor(what, () => (member.running ? isDone() : Promise.reject(new Error('the member has ended'))), {
        timeoutMs: 4 * PATIENCE_MS,
      })
    const read = (i) => client.attempt('KV/Range', { key: Buffer.from(keyOf(i)) })
    const deleteUpTo = async (end) => {
      const range = { key: Buffer.from('/'), range_end: Buffer.from(keyOf(end)) }
      return (await client.attempt('KV/DeleteRange', range, { timeoutMs: 4 * PATIENCE_MS })).failure?.details
    }
    const advice = /at most (\d+) keys/.exec(await deleteUpTo(count))
    // The advice is half of what fits, and the largest steps are the hardest.
    const step = advice === null ? count : Math.floor(1.9 * advice[1])
    for (let end = step; end < count + step; end += step) {
      // A request for a million keys can outlast the server's timeout, and is applied all the same.
      const response = (await deleteUpTo(end)) ?? 'success'
      await until(
        `deletion up to key ${end} (${response})`,
        async () => (await read(Math.min(end, count) - 1)).value?.kvs.length === 0,
      )
    }
    if ((await restartOf(member)) === 'FAILS') throw new Error('no restart after the deletions')
    await until('read', async () => (await read(0)).ok)
    await client.call('KV/Compact', { revision: (await read(0)).value.header.revision })
    await until('new key', async () => (await client.attempt('KV/Put', { key: Buffer.from('new') })).ok)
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
  return member.running ? `serves with ${memoryOf(member.pid).ownMib} MiB` : 'FAILS'
}

async function fill(member, load) {
  const client = await RawClient.open(member.address.client)
  let [count, residentMib] = [0, 0]
  try {
    for (; count < options.max; count += PER_TXN) {
      await within(
        'a response',
        PATIENCE_MS,
        client.call(TXN, putsFrom(load === 'keys' ? count : count % REVISED_KEYS)),
      )
      residentMib = memoryOf(member.pid).ownMib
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

async function measure({ mib, load }, server) {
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
        afterwards: await freeAll(member, Math.min(result.count, load === 'keys' ? Infinity : REVISED_KEYS)),
      }),
    }
  } finally {
    await member?.kill()
    group.close()
    rmSync(directory, { recursive: true })
  }
}

const loads = choices(options, 'loads', ['keys', 'revisions'])
const setupsOf = (mib) => loads.map((load) => ({ title: `${load} in ${mib} MiB`, mib: Number(mib), load }))
const setups = options.mib.split(',').flatMap(setupsOf)
await compare({ ...options, contenders: options.contender.split(','), setups, measure })
