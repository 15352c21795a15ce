// Members that reach each other through socket files, over IPv6, and at another URL when one stops responding.
import { type Socket, connect, createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { loopback, missingIpv6 } from '../../support/ipv6.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Forwards connections to a port of 127.0.0.1 until it is closed. */
const forwarder = async (port: number, to: number): Promise<{ close(): void; readonly taken: number }> => {
  const sockets = new Set<Socket>()
  let taken = 0
  const server = createServer((socket) => {
    taken++
    const other = connect({ port: to, host: '127.0.0.1' })
    for (const [a, b] of [
      [socket, other],
      [other, socket],
    ] as const) {
      sockets.add(a)
      a.on('error', () => undefined).on('close', () => b.destroy())
      a.pipe(b)
    }
  })
  await new Promise<void>((resolve) => server.listen({ port, host: '127.0.0.1' }, resolve))
  return {
    get taken() {
      return taken
    },
    close: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}

t.test('members connect by socket file, IPv6 and several URLs', { skip: missingIpv6 }, async (t) => {
  const workbench = new Workbench(t)
  // Allows adding members before the others have been connected for some seconds.
  const cluster = await workbench.makeCluster({ size: 3, flags: [...STEADY_LEADER, '--strict-reconfig-check=false'] })
  const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const [first, second] = [await freePort(), await freePort()]
  const relay = async (port: number) => workbench.own(await forwarder(port, three.address.peer))
  const relays = [await relay(first), await relay(second)] as const
  const urls = new Map([
    [one, [`unix://${join(workbench.directory(), 'peer.sock')}`]],
    // The zone of the loopback interface, as link-local addresses need one.
    [two, [`http://[::1%25${loopback}]:${two.address.peer}`]],
    [three, [`http://127.0.0.1:${first}`, `http://127.0.0.1:${second}`]],
  ])
  const list = [...urls].flatMap(([{ name }, own]) => own.map((url) => `${name}=${url}`)).join()
  for (const [member, own] of urls) {
    const listen = member === three ? three.peerUrl : own.join().replace(/%25\w+/, '')
    const extra = ['--listen-peer-urls', listen, '--initial-advertise-peer-urls', own.join()]
    member.launch({ initialCluster: list, extra })
  }
  await Promise.all(cluster.members.map((member) => member.ready()))

  const travels = async (from: ClusterMember, to: ClusterMember, name: string): Promise<void> => {
    const key = Buffer.from(name)
    await waitFor(`a write on ${from.name}`, async () => (await from.client.attempt('KV/Put', { key, value: key })).ok)
    const { kvs } = await to.client.call<RangeResponse>('KV/Range', { key })
    t.equal(kvs.length, 1, name)
  }
  await travels(one, two, 'from the socket file')
  await travels(two, three, 'from IPv6')
  await travels(three, one, 'from the member with two URLs')

  // Whichever URL the others use, they have to change it either now, or when the first is back and the second is gone.
  relays[0].close()
  await waitFor('connections by the second URL', () => relays[1].taken > 0)
  const back = await relay(first)
  relays[1].close()
  await waitFor('connections by the first URL', () => back.taken > 0)
  await cluster.lead(three)
  await travels(three, one, 'from a leader that is reached by its other URL')

  const joining = await cluster.add(one, [...cluster.members])
  await joining.start({ initialCluster: `${list},${joining.name}=${joining.peerUrl}` })
  t.notMatch(joining.log, 'failed to reach the peer URL","address":"unix', 'the pages of a socket file are read')
  await travels(joining, one, 'from a member that joined')
})
