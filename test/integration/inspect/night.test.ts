// A night with Kubernetes: one client floods the events, the operator finds and limits it, and then repairs a mistake.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { ClusterActivity } from '#src/tools/cli/keys/top-merge.ts'
import { containing, matches } from '#support/match.ts'
import { STEADY_LEADER, type ClusterMember } from '../../support/cluster.ts'
import { delay, waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { AUTH_FLAGS, type Du, Operator, enableUsers, fill } from './support.ts'

const PATIENT = { intervalMs: 200 }
const PODS = 300
const WRITERS = 32
/** Pause of a flooding writer after a refusal, and while no check needs its full pace. */
const PAUSE_MS = 400
const podAt = (i: number): string => `/registry/pods/ns-${i % 5}/pod-${i}`

const workbench = new Workbench(t)
const limits = join(workbench.directory(), 'limits.yaml')
writeFileSync(limits, '')
const cluster = await workbench.startCluster({
  kind: 'quorate',
  size: 3,
  flags: [...AUTH_FLAGS, ...STEADY_LEADER, `--quorate-limits-file=${limits}`],
})
const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
const anonymous = new Operator(workbench, first.endpoint)
await enableUsers(await anonymous.connect(), { apiserver: ['/registry/'], controller: ['/registry/events/'] })
const operator = anonymous.as('root')
const apiserver = await anonymous.as('apiserver', second.endpoint).connect()
const controller = await anonymous.as('controller', third.endpoint).connect()
await fill(apiserver, PODS, podAt, 'p'.repeat(2000))
await fill(apiserver, 200, (i) => `/registry/secrets/ns-${i % 5}/secret-${i}`, 's'.repeat(500))

let isNight = true
const others = { calls: 0, errors: [] as unknown[] }
const flood = { isPaced: false, written: 0, refusals: new Set<string>(), stopped: new Set<number>() }
const repeat = async (pauseMs: number, call: (i: number) => Promise<unknown>): Promise<void> => {
  for (let i = 0; isNight; i++, await delay(pauseMs))
    await call(i).then(
      () => others.calls++,
      (error) => others.errors.push(error),
    )
}
const pods = await apiserver.follow('/registry/pods/')
const traffic = [
  repeat(50, async (i) => {
    const { key, modRevision } = (await apiserver.get(podAt(i % PODS)))!
    await apiserver.txn({
      if: [{ key, modRevision }],
      then: [{ put: key, value: `${i}`.padEnd(2000, 'p') }],
      else: [{ get: key }],
    })
  }),
  repeat(100, (i) => apiserver.put(`/registry/leases/kube-node-lease/node-${i % 20}`, `${i}`)),
  repeat(500, () => apiserver.getPrefix('/registry/pods/', { limit: 50 })),
]
const lease = await controller.lease(3600, { keepAlive: false })
let events = 0
for (let i = 0; i < WRITERS; i++) {
  traffic.push(
    (async () => {
      while (isNight) {
        await controller.put(`/registry/events/ns-0/event-${events++}`, 'e'.repeat(1000), { lease }).then(
          async () => {
            flood.written++
            if (flood.isPaced) await delay(PAUSE_MS)
          },
          (error: Error & { code: string }) => {
            flood.refusals.add(`${error.code} ${error.message}`)
            flood.stopped.add(i)
            return delay(PAUSE_MS)
          },
        )
      }
    })(),
  )
}
t.teardown(() => void (isNight = false))
await waitFor('a flood', () => flood.written > 1200, {
  ...PATIENT,
  detail: () => [flood.written, ...flood.refusals].join(),
})

await t.test('top and du name the flood first', async (t) => {
  const [top, text] = await Promise.all([
    operator.json<ClusterActivity>('top', '--once'),
    operator.run('top', '--once'),
  ])
  flood.isPaced = true
  matches(t, top.clients[0], {
    client: { user: 'controller', address: '127.0.0.1', agent: /^grpc-node/ },
    prefix: '/registry/events/',
  })
  t.equal(top.clients[1]!.client.user, 'apiserver')
  t.equal(top.prefixes[0]!.prefix, '/registry/events/')
  matches(t, top.watchStreams, [
    { member: second.name, client: { user: 'apiserver' }, key: '/registry/pods/', watchers: 1 },
  ])
  t.same(
    top.members.map(({ problem, memory }) => [problem, memory.some(({ name }) => name === 'key_index')]),
    Array(3).fill(['', true]),
  )
  t.match(text, /^3 of 3 members: .*\n\n.*CLIENT.*\n.* controller@127\.0\.0\.1 .* \/registry\/events\/\n/)
  t.comment(text)
  const { prefixes } = await operator.json<Du>('du', '/registry/')
  matches(t, prefixes[0], { name: '/registry/events/', leasedKeys: prefixes[0]!.keys })
  const du = await operator.run('du')
  t.match(du, /PREFIX\n.* \/registry\/\n.* \/registry\/events\/\n/)
  t.comment(du)
})

/** Once every writer has been refused, no write that was admitted before is in flight. */
const allRefused = async (): Promise<void> => {
  flood.stopped.clear()
  await waitFor('a refusal for every writer', () => flood.stopped.size === WRITERS, PATIENT)
}

await t.test('a limit stops it', async (t) => {
  writeFileSync(limits, 'events:\n  prefix: /registry/events/\n  keys: { soft: 200, hard: 1000 }\n')
  await allRefused()
  const [written, calls] = [flood.written, others.calls]
  await waitFor('more calls of the others', () => others.calls > calls + 30, PATIENT)
  t.equal(flood.written, written)
  t.same([...flood.refusals], ['RESOURCE_EXHAUSTED etcdserver: limit "events" exceeded: at most 1000 keys'])
  await waitForLog(third, '"a hard limit refuses requests","rule":"events"')
  const metrics = await (await fetch(`${third.clientUrl}/metrics`)).text()
  t.match(metrics, containing(`quorate_limit_used{resource="keys",rule="events"} ${written}\n`))
  t.notMatch(metrics, /\/registry/)

  // The offender's own deletion passes. The flood then fills the prefix again, and overshoots by its writes in flight.
  flood.isPaced = false
  await controller.deletePrefix('/registry/events/')
  await waitFor('a full prefix', () => flood.written >= written + 1000, PATIENT)
  await allRefused()
  const { keys } = (await operator.json<Du>('du', '/registry/events/')).total
  t.ok(keys >= 1000 && keys < 1000 + WRITERS, `${keys} events`)
})

await t.test('undelete brings a wrongly deleted prefix back', async (t) => {
  const state = async () => (await apiserver.getPrefix('/registry/secrets/')).map(({ key, value }) => [key, value])
  await apiserver.delete('/registry/secrets/ns-0/secret-0')
  const before = await state()
  t.equal(await operator.run('del', '--prefix', '/registry/secrets/'), '199\n')
  const [newer] = before[0]!
  await apiserver.put(newer!, 'newer')
  const plan = await operator.run('undelete', '--prefix', '/registry/secrets/')
  t.same(await state(), [[newer, 'newer']], 'a plan writes nothing')
  const [, revision] = /--deleted-at (\d+) +198 keys\n.* 1 key\nWould restore 199 keys/.exec(plan) ?? []
  t.match(
    await operator.run('undelete', '--prefix', '/registry/secrets/', `--deleted-at=${revision}`, '--apply'),
    /Restored 198 keys/,
  )
  t.same(await state(), [[newer, 'newer'], ...before.slice(1)])
})

await t.test('the others saw no error', async (t) => {
  await waitFor('a hundred calls of the others', () => others.calls > 100)
  isNight = false
  await Promise.all(traffic)
  t.same(others.errors, [])
  t.equal(pods.size, PODS)
})
