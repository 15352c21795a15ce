// A little of every suite that needs no other program, in seconds: a server, a cluster that loses its leader, a
// snapshot and its restore, and the Raft simulator with a few seeds.
//
// No client is used across a kill: under Wine, Node.js can miss the end of a connection, and a call on it then hangs.
//
// Runs: quick
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { simulate } from '../../sim/raft/simulate.ts'
import { GrpcClient, type Stream } from '../../support/grpc-client.ts'
import type { RangeResponse, WatchResponse } from '../../support/messages.ts'
import { Workbench } from '../../support/workbench.ts'
import { programWith } from '../../support/program.ts'

const SEEDS = 10
const STEPS = 5000

const run = promisify(execFile)
const quorate = (...args: string[]) => run(...programWith(args))

const KEY = Buffer.from('greeting')
const put = (client: GrpcClient, value: string) => client.call('KV/Put', { key: KEY, value: Buffer.from(value) })
const get = async (client: GrpcClient): Promise<string | undefined> =>
  (await client.call<RangeResponse>('KV/Range', { key: KEY })).kvs[0]?.value.toString()

const valueOf = async (stream: Stream<WatchResponse>): Promise<string | undefined> =>
  (await stream.next())?.events[0]?.kv.value.toString()

t.test('one server: put, get, watch; all of it is there after SIGKILL and in a restored snapshot', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(server.endpoint))
  const watch = client.stream<WatchResponse>('Watch/Watch')
  watch.send({ create_request: { key: KEY } })
  await watch.next()
  await put(client, 'hello')
  t.equal(await valueOf(watch), 'hello')
  watch.cancel()
  await server.kill()
  await server.restart()
  const newClient = workbench.own(new GrpcClient(server.endpoint))
  t.equal(await get(newClient), 'hello')

  const [file, dataDir] = [join(workbench.directory(), 'saved.db'), join(workbench.directory(), 'restored')]
  await quorate('snapshot', 'save', file, `--endpoints=${server.endpoint}`)
  await put(newClient, 'later')
  await quorate('snapshot', 'restore', file, `--data-dir=${dataDir}`)
  const restored = await workbench.start('quorate', { dataDir })
  t.equal(await get(workbench.own(new GrpcClient(restored.endpoint))), 'hello')
})

t.test('three members continue without their leader, which catches up after its restart', async (t) => {
  const cluster = await new Workbench(t).startCluster({ kind: 'quorate', size: 3, flags: STEADY_LEADER })
  const leader = await cluster.leader()
  await put(leader.client, 'before')
  // Kills it, and discards its client.
  await leader.close()
  const next = await cluster.leader()
  t.not(next, leader)
  t.equal(await get(next.client), 'before')
  await put(next.client, 'after')
  await leader.start()
  t.equal(await get(leader.client), 'after')
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'the same store on all members')
})

t.test(`${SEEDS} seeds of the Raft simulator keep all invariants`, async (t) => {
  for (let seed = 1; seed <= SEEDS; seed++) t.equal(simulate(seed, STEPS).error, undefined, `seed ${seed}`)
})
