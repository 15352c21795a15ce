// More idle HTTP/1.1 connections arrive at the proxy than it keeps.
import { once } from 'node:events'
import { type Socket, connect } from 'node:net'
import t from 'tap'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { startProxy } from './support.ts'

/** 32 MiB, at 16 KiB each. */
const KEPT = 2048
const BATCH = 128

t.test('the proxy closes the longest idle connections beyond 32 MiB', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await startProxy(workbench, `127.0.0.1:${await freePort()}`)
  const sockets: Socket[] = []
  workbench.own({ close: () => sockets.forEach((socket) => socket.destroy()) })
  const ask = async (): Promise<void> => {
    const socket = connect(Number(endpoint.split(':')[1]), '127.0.0.1')
    sockets.push(socket)
    socket.write('GET /absent HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await once(socket, 'data')
  }
  while (sockets.length < KEPT + BATCH) await Promise.all(Array.from({ length: BATCH }, ask))
  await waitFor('end of the oldest connections', () => sockets.slice(0, BATCH).every(({ closed }) => closed))
  t.equal(sockets.filter(({ closed }) => !closed).length, KEPT)
})
