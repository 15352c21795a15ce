// A cluster with authentication is restored from a snapshot under its running clients, again and again. Their tokens
// are of another history then: simple ones name an index that the new log may never reach, signed ones a revision that
// its auth store does not have yet. Every client works again and finds what the snapshot held. ROUNDS
// sets the number of restores, SEED repeats a run's random choices.
//
// The members run in this process: a hundred restores take minutes instead of the time of 300 starts of Node.js.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { silentLogger } from '#src/env/index.ts'
import { nodeFileSystem, systemClock } from '#src/host/index.ts'
import { startCluster } from '#src/index.ts'
import { restoreSnapshot } from '#src/backup/snapshot/index.ts'
import type { RangeResponse } from '../support/messages.ts'
import { waitFor, delay } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'
import { RestoredClient } from './restored-clients.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 4)
const CLIENTS = 6
/** Duration of the load, both before the snapshot and after it. */
const LOAD_MS = 600
const MARK = Buffer.from('mark')

t.setTimeout(0)

t.test(`${Math.ceil(ROUNDS / 2)} restores under clients with simple tokens`, (t) =>
  restoreUnderClients(t, Math.ceil(ROUNDS / 2), () => 'simple'),
)

t.test(`${Math.floor(ROUNDS / 2)} restores under clients with signed tokens`, (t) =>
  restoreUnderClients(t, Math.floor(ROUNDS / 2), (directory) => {
    const key = join(directory, 'key')
    writeFileSync(key, 'a key of enough bytes for any of them')
    return `jwt,sign-method=HS256,priv-key=${key}`
  }),
)

async function restoreUnderClients(t: Test, rounds: number, tokens: (directory: string) => string): Promise<void> {
  const random = seededRandom()
  const workbench = new Workbench(t)
  const directory = workbench.directory()
  const snapshot = join(directory, 'snapshot.db')
  const cluster = workbench.own(
    await startCluster(3, { dataDir: directory, authToken: tokens(directory), bcryptCost: 4 }),
  )
  const { members } = cluster

  const clientOf = (name: string, i: number, as: string): RestoredClient => {
    const endpoint = members[i % members.length]!.endpoint.replace('http://', '')
    return workbench.own(new RestoredClient(name, endpoint, { name: as, password: as }))
  }
  const { auth } = cluster.client
  for (const name of ['root', 'app']) {
    await auth.addUser(name, name)
    await auth.addRole(name)
    await auth.grantRole(name, name)
  }
  await auth.allowAll('app', 'readwrite', 'app/')
  await auth.enable()
  const root = clientOf('root', 0, 'root')
  const clients = Array.from({ length: CLIENTS }, (_, i) => clientOf(`c${i}`, i, 'app'))
  for (const client of clients) client.run()
  await waitFor('all clients to work', () => clients.every(({ rounds }) => rounds > 0), {
    detail: () => clients.map(({ name, doing, faults }) => `${name} ${faults.at(-1) ?? doing}`).join(', '),
  })

  const backMs: number[] = []
  for (let round = 0; round < rounds; round++) {
    await delay(random.below(LOAD_MS))
    await root.call('KV/Put', { key: MARK, value: Buffer.from(`kept ${round}`) })
    writeFileSync(snapshot, await root.snapshot())
    await root.call('KV/Put', { key: MARK, value: Buffer.from('lost') })
    await root.call('Auth/UserAdd', { name: 'lost', password: 'x' })
    await delay(random.below(LOAD_MS))

    // This prevents a handover to a member that stops as well. Restored members have other ids, so their links are
    // intact.
    for (const member of members) member.isolate()
    await Promise.all(members.map((member) => member.stop()))
    await restoreAll(
      directory,
      members.map(({ name }) => name),
      `restored-${round}`,
    )
    await Promise.all(members.map((member) => member.start()))

    const readyMs = performance.now()
    await waitFor('all clients to work again', () => clients.every(({ roundBeganMs }) => roundBeganMs > readyMs), {
      detail: () => `after restore ${round}: ${clients.map(({ name, doing }) => `${name} ${doing}`).join(', ')}`,
    })
    backMs.push(performance.now() - readyMs)
    const { kvs } = await root.call<RangeResponse>('KV/Range', { key: MARK })
    const { users } = await root.call<{ users: string[] }>('Auth/UserList', {})
    const found = [kvs[0]?.value.toString(), ...users]
    if (!isDeepStrictEqual(found, [`kept ${round}`, 'app', 'root'])) t.fail(`round ${round}: ${found.join()}`)
  }
  await Promise.all(clients.map((client) => client.end()))
  const sorted = backMs.sort((a, b) => a - b).map(Math.round)
  const done = clients.reduce((sum, client) => sum + client.rounds, 0)
  t.comment(
    `note: ${rounds} restores, ${done} rounds of ${CLIENTS} clients; all worked again after ${sorted[sorted.length >> 1]} ms, ` +
      `${sorted.at(-1)} ms at most`,
  )
  t.same(
    clients.flatMap(({ faults }) => faults),
    [],
  )
  t.ok(done > rounds * CLIENTS, 'the load was real')
}

/** `directory` holds the snapshot, and the data of each member under its name. */
async function restoreAll(directory: string, names: readonly string[], token: string): Promise<void> {
  // The URLs that `startCluster` gives them.
  const initial = names.map((name, i) => ({ name, peerUrls: [`http://127.0.0.1:${i + 1}`] }))
  const from = { path: join(directory, 'snapshot.db'), walDir: undefined, initial, token, skipHashCheck: false }
  for (const name of names) {
    const dataDir = join(directory, name)
    rmSync(dataDir, { recursive: true })
    const host = { fs: nodeFileSystem(), clock: systemClock, logger: silentLogger }
    await restoreSnapshot({ ...host, ...from, name, dataDir, bumpRevision: 0 })
  }
}
