// Failover and memory of a service that is its own cluster: three programs with `startMember`, and default timeouts.
//
//   npm run bench -- service [--rounds 5] [--ttl 10]
//
// The program that leads writes a fenced record every 100 ms. It is stopped with SIGTERM, killed alone, or killed with
// its member, while that member follows or leads in Raft. Each figure is the time from the signal to the first record
// of another program. Memory is that of a new cluster that has had no calls for 30 s. It needs Linux.
//
// The last table is for four workers that share a single member. The one that runs it ends, while another one writes.
// The figure is the longest time between two records, which includes the writer's own 100 ms.
import { setTimeout as delay } from 'node:timers/promises'
import { Fleet, thisNode } from '../test/integration/service/fleet.ts'
import { installed } from '../test/integration/service/installed.ts'
import { waitFor } from '../test/support/wait.ts'
import { Workbench } from '../test/support/workbench.ts'
import { memoryOf } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { needPositive, readOptions } from './support/options.mjs'
import { compare, median } from './support/rounds.mjs'

const options = readOptions({ rounds: sized(5, 1), ttl: sized(10, 2) })
needPositive(options, 'ttl')
const IDLE_MS = sized(30_000, 0)
const ENDS = {
  'clean stop': (instance) => instance.stop(),
  'kill of the program': (instance) => instance.child.kill(),
  'kill of the program and its member': (instance) => instance.crash(),
}

const workbench = new Workbench()
const platform = thisNode(workbench, installed(workbench))

async function withFleet(settings, measure, size = 3) {
  const fleet = new Fleet(workbench, platform, settings)
  try {
    await fleet.start(...(await fleet.addPeers(size)))
    return await measure(fleet)
  } finally {
    await fleet.close()
  }
}

async function failoverMs(fleet, end, leadsRaft) {
  const writer = await fleet.writer()
  const others = fleet.running.filter((instance) => instance !== writer)
  const [from, to] = [await fleet.raftLeader(), leadsRaft ? writer : others[0]]
  if (from !== to) await from.ask('moveLeader', (await to.ask('status')).id)
  // A new Raft leader extends all leases, until their next renewal. The kill then comes at any time between two renewals.
  await delay(sized(((1 + Math.random()) * options.ttl * 1000) / 3, 0))
  const endedMs = Date.now()
  await end(writer)
  const first = () => others.flatMap((other) => other.events('wrote')).find(({ atMs }) => atMs >= endedMs)
  const { atMs } = await waitFor('successor', first, { intervalMs: 100 })
  await fleet.start(writer.slot)
  return atMs - endedMs
}

async function failovers(fleet) {
  const figures = {}
  for (const [name, end] of Object.entries(ENDS))
    figures[name] = [await failoverMs(fleet, end, false), await failoverMs(fleet, end, true)]
  return figures
}

async function pauseMs(fleet, end) {
  const [owner] = fleet.running
  fleet.options = { ...fleet.options, isIdle: false }
  await fleet.start(...sized([0, 0, 0], [0]))
  const times = () => fleet.runs.flatMap((worker) => worker.events('wrote').map(({ atMs }) => atMs))
  await waitFor('first record', () => times().length > 0)
  await delay(sized(2000, 0))
  const count = times().length
  await end(owner)
  await owner.membersGone()
  const goneMs = Date.now()
  await waitFor('next record', () => times().some((atMs) => atMs > goneMs), { intervalMs: 100 })
  const sorted = times().sort((a, b) => a - b)
  return Math.max(...sorted.slice(count).map((atMs, i) => atMs - sorted[count + i - 1]))
}

async function pauses() {
  const figures = {}
  for (const [name, end] of Object.entries(ENDS).slice(0, sized(3, 1)))
    figures[name] = [await withFleet({ isIdle: true }, (fleet) => pauseMs(fleet, end), 1)]
  return figures
}

async function memory({ running }) {
  await delay(IDLE_MS)
  const mibOf = (pids) => ['rssMib', 'ownMib'].map((name) => median(pids.map((pid) => memoryOf(pid)[name])))
  return {
    member: mibOf(running.flatMap((instance) => instance.memberPids())),
    'program with its client': mibOf(running.map(({ child }) => child.pid)),
  }
}

await compare({
  ...options,
  contenders: ['quorate'],
  setups: [
    { title: 'Next leader, ms: the member follows / leads', run: () => withFleet({ ttl: options.ttl }, failovers) },
    { title: 'Idle, MiB: resident / not backed by files', run: () => withFleet({ isIdle: true }, memory) },
    { title: 'Pause of workers whose member changes hands, ms', run: pauses },
  ],
  measure: ({ run }) => run(),
})
