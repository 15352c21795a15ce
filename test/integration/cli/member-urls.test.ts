// How `quorate status` and `quorate leave` find members that advertise the loopback of their containers' host.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { clientUrlsOf } from '#src/tools/cli/common/member-urls.ts'
import { missingIpv6 } from '../../support/ipv6.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { Workbench } from '../../support/workbench.ts'

/** Leads to 127.0.0.1, but does not look like it, as the name of a container. */
const HOST = '[::ffff:7f00:1]'

t.test('uses the host of the peer URL only where the member gives its ID', { skip: missingIpv6 }, async (t) => {
  const portOf = async (id: string): Promise<number> => {
    const server = createServer((_, response) => response.end(JSON.stringify({ id })))
    t.teardown(() => void server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  }
  const [a, b] = [await portOf('a'), await portOf('b')]
  const advertised = `http://127.0.0.1:${a}`
  const urlsOf = (id: bigint, clientUrl = advertised) =>
    clientUrlsOf(
      { id, clientUrls: [clientUrl], peerUrls: [`http://${HOST}:2380`] },
      [`127.0.0.1:${b}`],
      undefined,
      60_000,
    )
  t.same(await urlsOf(0xan), [advertised], 'the advertised URL works')
  t.same(await urlsOf(0xbn), [`http://${HOST}:${b}`], 'another member has the advertised port')
  t.same(await urlsOf(0xcn), [advertised], 'strangers everywhere')
  t.same(await urlsOf(0xbn, `http://${HOST}:${a}`), [`http://${HOST}:${a}`], 'a wrong public URL is not covered up')
})

t.test('status finds each member that any other reaches', { skip: missingIpv6 }, async (t) => {
  // A chain: each member reaches only the next, and nobody reaches the last. Without a leader, they need no gRPC.
  const ids = ['a', 'b', 'c', 'd', 'e']
  const members: object[] = []
  const ports: number[] = []
  for (const [i, id] of ids.entries()) {
    const links = i < 3 ? [{ id: ids[i + 1], works: true }] : []
    const server = createServer((request, response) => {
      // As in a container, only the member itself is at its advertised URL.
      if (i > 0 && request.headers.host?.startsWith(HOST) !== true) response.statusCode = 404
      response.end(JSON.stringify({ id, name: id, hasLeader: false, members, links }))
    })
    t.teardown(() => void server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    ports.push((server.address() as AddressInfo).port)
    members.push({ id, name: id, peerUrls: [`http://${HOST}:2380`], clientUrls: [`http://127.0.0.1:${ports[i]}`] })
  }
  const flags = [`--endpoints=127.0.0.1:${ports[0]}`, '--dial-timeout=200ms', '--command-timeout=60s', '-w', 'json']
  const { stdout } = await quorateCommand(new Workbench(t), ['status', ...flags])
  const rows = (JSON.parse(stdout) as { members: Record<'endpoint' | 'problem', string>[] }).members
  t.same(
    rows.slice(1, 4).map(({ endpoint, problem }) => `${endpoint} ${problem}`),
    ports.slice(1, 4).map((port) => `http://${HOST}:${port} it runs, but has no leader`),
  )
  t.equal(rows[4]?.endpoint, `http://127.0.0.1:${ports[4]}`, 'no guess for a member that nobody reaches')
})
