// Members in the state auto update their listed peer URLs when they start at another address.
//
// Runs: computing
import assert from 'node:assert/strict'
import { type IncomingMessage, get } from 'node:http'
import { json } from 'node:stream/consumers'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import type { EventHistoryBody, LinksBody } from '#src/server/index.ts'
import { ProcessClock } from './client/clock.ts'
import { AUTH, CLUSTER, KV } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { CLIENT_HOST } from './server/network.ts'
import { type Stage, type Three, playAll, putOf } from './server/stage.ts'

const UPDATED = 'updated its peer URLs'
const NEW_HOST = '10.0.0.9'

/** Reads a page over the simulated network. */
function pageOf({ world }: Stage, { host }: Machine, port: number, path: string): Promise<unknown> {
  const sockets = world.network.socketsOf(CLIENT_HOST, new ProcessClock(world.timeline))
  return new Promise<IncomingMessage>((resolve, reject) => {
    get({ host, port, path, createConnection: () => sockets.connect({ host, port }) }, resolve).on('error', reject)
  }).then(json)
}

const journalOf = async (stage: Stage, machine: Machine) =>
  (await pageOf(stage, machine, 2379, '/quorate/journal')) as EventHistoryBody & LinksBody

async function listOf(stage: Stage, at: Machine): Promise<string[]> {
  const request = messageOf(etcdserverpb.MemberListRequest, { linearizable: true })
  const { members } = await stage.call(at, CLUSTER.memberList, request)
  return members.map(({ name, peerUrls }) => `${name}=${peerUrls.join()}`).sort()
}

const updated = (stage: Stage): Promise<void> =>
  stage.until('the updates', () => stage.world.machines.every(({ log }) => log.includes(UPDATED)))

await playAll({
  'all members move at once, and two of them swap their addresses': async (stage) => {
    const machines = await stage.bootstrapOnce(3, 'auto')
    const [m1, m2] = machines as Three
    const oldUrl = m1.peerUrl
    for (const machine of machines) machine.kill()
    for (const [i, host] of [m2.host, m1.host, NEW_HOST].entries()) machines[i]!.host = host
    for (const machine of machines) machine.startOnce(stage.flags('auto'))
    await updated(stage)
    assert.deepEqual(
      await listOf(stage, m1),
      machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`),
    )
    const { step, fields } = (await journalOf(stage, m1)).steps.at(-1)!
    assert.deepEqual([step, fields['old-peer-urls']], [UPDATED, oldUrl])
    const isDirect = async (machine: Machine): Promise<boolean> =>
      (await journalOf(stage, machine)).links!.every(
        ({ works, detour, dialError }) => works && detour + dialError === '',
      )
    for (const machine of machines) await stage.until(`direct links of ${machine.name}`, () => isDirect(machine), 200)
  },

  'the only member moves, with authentication on': async (stage) => {
    const [only] = (await stage.bootstrapOnce(1, 'auto')) as [Machine]
    const grant = messageOf(etcdserverpb.AuthUserGrantRoleRequest, { user: 'root', role: 'root' })
    await stage.call(only, AUTH.userAdd, messageOf(etcdserverpb.AuthUserAddRequest, { name: 'root', password: 'pass' }))
    await stage.call(only, AUTH.userGrantRole, grant)
    await stage.call(only, AUTH.authEnable, new etcdserverpb.AuthEnableRequest())
    await only.stop()
    only.host = NEW_HOST
    await stage.serve(only)
    await updated(stage)
    const members = (await pageOf(stage, only, 2380, '/members')) as { peerURLs: string[] }[]
    assert.deepEqual(
      members.map(({ peerURLs }) => peerURLs),
      [[only.peerUrl]],
    )
  },

  'a copy of a data directory does not replace the original member': async (stage) => {
    const [m1, , m3] = (await stage.bootstrapOnce(3, 'auto')) as Three
    const list = await listOf(stage, m1)
    const copy = stage.newMachine()
    await m3.stop()
    copy.disks = await m3.disks.copy()
    await stage.serve(m3)
    copy.startOnce([...m3.flags.map((flag) => flag.replace(m3.peerUrl, copy.peerUrl)), '--name=m3'])
    await stage.until('the refusal of the copy', () => copy.log.includes('another process answered as this member'))

    await m3.stop()
    const detours = (): number => copy.log.split('another process runs with its member ID').length
    const before = detours()
    await stage.until('a refused detour', () => detours() > before)
    await stage.call(m1, KV.put, putOf('k'))
    await stage.serve(m3)
    assert.deepEqual(await listOf(stage, m3), list)
    assert(!copy.hasServed)
  },
})
