// How `quorate status` and `quorate leave` find members that advertise the loopback of their containers' host.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { clientUrlsOf } from '#src/tools/cli/common/member-urls.js'
import { missingIpv6 } from '../../support/ipv6.js'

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
