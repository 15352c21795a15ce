// Flags and feature gates for the links between members, on running clusters.
import { existsSync, readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import t from 'tap'
import { containing } from '#support/match.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const LOST = /"msg":"lost TCP streaming connection with remote peer".*"stream-writer-type":"(\w+)".*"error":"([^"]+)"/g
const lossesIn = (log: string): string[] => [...log.matchAll(LOST)].map(([, lane, error]) => `${lane}: ${error}`)

t.test('--raft-read-timeout and --raft-write-timeout limit the wait for a frozen member', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    size: 3,
    flags: [...STEADY_LEADER, '--raft-read-timeout=1h', '--raft-write-timeout=8s', '--max-request-bytes=16000000'],
  })
  const leader = await cluster.leader()
  const [frozen, other] = cluster.members.filter((member) => member !== leader)
  if (frozen === undefined || other === undefined) throw new Error('three members have two followers')
  const frozenMs = performance.now()
  process.kill(frozen.pid, 'SIGSTOP')
  t.teardown(() => frozen.running && process.kill(frozen.pid, 'SIGCONT'))
  // One entry beyond the window of the connection. Of many small ones, Raft would send less than that.
  await leader.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.alloc(12_000_000) })
  await waitFor('the write timeout', () => lossesIn(leader.log).length > 0)
  t.same(lossesIn(leader.log), ['append: the connection takes nothing'])
  t.ok(performance.now() - frozenMs >= 8000, 'no sooner')
  t.same(lossesIn(other.log), [], 'a member whose peer is only silent waits for the read timeout')
})

/** Formats an IPv4 address like /proc/net/tcp. */
const hexOf = (address: string): string =>
  Buffer.from(address.split('.').map(Number)).reverse().toString('hex').toUpperCase()

const ownAddress = Object.values(networkInterfaces())
  .flatMap((addresses) => addresses ?? [])
  .find(({ family, internal }) => family === 'IPv4' && !internal)?.address
const skip = ownAddress === undefined || !existsSync('/proc/net/tcp') ? 'needs Linux and a network interface' : false

t.test('SetMemberLocalAddr: members are dialled from the advertised address', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 2 })
  const [one, two] = cluster.members
  if (one === undefined || two === undefined || ownAddress === undefined) throw new Error('no members')
  const urls = `${one.peerUrl},http://${ownAddress}:${one.address.peer}`
  const list = `${urls
    .split(',')
    .map((url) => `${one.name}=${url}`)
    .join(',')},${two.name}=${two.peerUrl}`
  const own = ['--listen-peer-urls', urls, '--initial-advertise-peer-urls', urls]
  one.launch({ initialCluster: list, extra: [...own, '--feature-gates=SetMemberLocalAddr=true'] })
  two.launch({ initialCluster: list })
  await Promise.all([one.ready(), two.ready()])
  t.match(one.log, containing(`"msg":"setting member local address","LocalAddr":"${ownAddress}"`))
  const port = two.address.peer.toString(16).toUpperCase().padStart(4, '0')
  const callers = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((row) => row.trim().split(/\s+/))
    .filter(([, , remote, state]) => remote === `${hexOf('127.0.0.1')}:${port}` && state === '01')
    .map(([, local]) => local?.split(':')[0])
  t.same([...new Set(callers)], [hexOf(ownAddress)])
})
