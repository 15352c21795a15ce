// Breaks a client's watch between its `created` response and its past events.
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import type { Test } from 'tap'
import { Caller, PATIENT, startProxy } from '../../integration/proxy/support.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Watches `job/` from revision 2. The result returns `created` for each such response, and the keys of the events. */
export type OpenWatch = (workbench: Workbench, endpoint: string) => () => readonly string[]

const KEYS = ['job/0', 'job/1', 'job/2', 'job/3']

export function testResuming(t: Test, open: OpenWatch, skip: string | false = false): void {
  for (const route of ['at a member', 'through the proxy']) {
    void t.test(`misses no event if its stream breaks after "created", ${route}`, { skip }, async (t) => {
      const workbench = new Workbench(t)
      const server = await workbench.start('quorate')
      const writer = workbench.own(new Caller(server.endpoint))
      for (const key of KEYS.slice(0, -1)) await writer.put(key, 'v')
      const { endpoint } = route === 'at a member' ? server : await startProxy(workbench, server.endpoint)
      const relay = workbench.own(await withholding(KEYS[0]!, endpoint))
      const seen = open(workbench, relay.endpoint)
      await waitFor('the confirmation', () => relay.isWithholding() && seen().length > 0, PATIENT)
      t.same(seen(), ['created'])
      relay.cut()
      await writer.put(KEYS.at(-1)!, 'v')
      await waitFor('the last event', () => seen().includes(KEYS.at(-1)!), PATIENT)
      t.same(seen(), ['created', 'created', ...KEYS])
    })
  }
}

/** Relays to `endpoint`, but drops the server's bytes from the first `text` on, until `cut` closes the connections. */
async function withholding(text: string, endpoint: string) {
  const { hostname, port } = new URL(`http://${endpoint}`)
  const sockets = new Set<Socket>()
  let state: 'before' | 'withholding' | 'after' = 'before'
  const server = createServer((client) => {
    const member = connect(Number(port), hostname)
    for (const socket of [client, member]) sockets.add(socket.on('error', () => undefined))
    client.pipe(member).on('data', (bytes: Buffer) => {
      const at = state === 'before' ? bytes.indexOf(text) : -1
      if (state !== 'withholding') client.write(at < 0 ? bytes : bytes.subarray(0, at))
      if (at >= 0) state = 'withholding'
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const cut = (): void => {
    state = 'after'
    for (const socket of sockets) socket.destroy()
  }
  return {
    endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    isWithholding: () => state === 'withholding',
    cut,
    close: () => (server.close(), cut()),
  }
}
