// More idle HTTP/1.1 connections arrive than the memory limit allows, and gRPC clients between them.
import { once } from 'node:events'
import { type Socket, connect } from 'node:net'
import t from 'tap'
import { LONG_REQUEST_TIMEOUT, Server } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Bystander } from './bystander.ts'

/** The limit has room for about 2,100. */
const CONNECTIONS = 3000
const BATCH = 250
const VERSION = 'GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n'
const CREATE = JSON.stringify({ create_request: { key: btoa('key') } })
const BUSY = {
  stream: `POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${CREATE.length}\r\n\r\n${CREATE}`,
  webSocket:
    'GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n' +
    `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa('0123456789abcdef')}\r\n\r\n`,
  head: `${VERSION}GET /vers`,
  body: 'GET /version HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{',
}

t.test('at the memory limit the longest idle connections are closed, and no other client suffers', async (t) => {
  const workbench = new Workbench()
  t.teardown(() => workbench.close())
  const flags = [...LONG_REQUEST_TIMEOUT, '--quorate-memory-limit=192MiB']
  const server = await Server.start({ kind: 'quorate', dataDir: workbench.directory(), flags })
  workbench.own({ close: async () => void (await server.kill()) })
  const ask = async (text: string, socket = connect(Number(new URL(server.url).port), '127.0.0.1')) => {
    socket.write(text)
    await once(socket, 'data')
    return socket
  }
  await workbench.own(new Bystander(server.endpoint)).prepare()
  const busy = await Promise.all(Object.values(BUSY).map((text) => ask(text)))
  const reused = await ask(VERSION)
  const idle: Socket[] = []
  workbench.own({ close: () => [...busy, reused, ...idle].forEach((socket) => socket.destroy()) })
  while (idle.length < CONNECTIONS) {
    const batch = Promise.all(Array.from({ length: BATCH }, () => ask(VERSION)))
    t.same(await workbench.own(new Bystander(server.endpoint)).round(), [], `a new client beside ${idle.length}`)
    idle.push(...(await batch))
    await ask(VERSION, reused)
  }
  // A connection counts as idle only some seconds after its response.
  await waitFor('end of the oldest connections', () => idle.slice(0, 2 * BATCH).every(({ closed }) => closed))
  t.same(await workbench.own(new Bystander(server.endpoint)).round(), [], 'a new client at the limit')
  const metrics = await (await fetch(`${server.url}/metrics`)).text()
  const mib = Number(/^quorate_memory_used_bytes\{holder="connections"\} (\S+)$/m.exec(metrics)?.[1]) / 2 ** 20
  t.ok(mib > 24 && mib < 40, `the ledger counts ${mib} MiB`)
  t.notMatch(metrics, /^quorate_limit_refused_total/m)
  t.equal(idle.slice(CONNECTIONS / 2).filter(({ closed }) => closed).length, 0, 'the newer half stays')
  t.same(
    Object.keys(BUSY).filter((_, i) => busy[i]!.closed),
    [],
    'busy connections stay',
  )
})
