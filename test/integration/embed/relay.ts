// Forwards connections to a server, and can cut them.
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { Transform } from 'node:stream'
import { freePort } from '../../support/ports.ts'

export interface Relay {
  readonly endpoint: string
  /** Number of connections that it has accepted. */
  readonly accepted: () => number
  /** Bytes that the server has sent. */
  readonly received: () => number
  /** Closes every connection; new ones are accepted. */
  cut(): void
  /** Takes new connections to another server. */
  lead(endpoint: string): void
  /** Nothing gets through any more, and nothing ends: as with a stopped process. */
  hang(): void
  /** Lets new connections through, and leaves the others hanging. */
  admit(): void
  /** Resolves when a client sends `text`. Those bytes and later ones wait until the result is called. */
  holdAt(text: string): Promise<() => void>
  /** Ends what hangs, and lets new connections through. */
  heal(): void
  close(): void
}

/** The port stays claimed after `close`. Otherwise a client that keeps dialling could reach another test's server. */
export const relayTo = async (endpoint: string): Promise<Relay> => relayAt('127.0.0.1', await freePort(), endpoint)

export const relayAt = async (host: string, port: number, endpoint: string): Promise<Relay> => {
  let target = new URL(endpoint)
  const sockets = new Set<Socket>()
  const cut = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  let isHanging = false
  let accepted = 0
  let received = 0
  let hold: { readonly text: string; readonly resolve: (release: () => void) => void } | undefined
  const holdAt = (text: string): Promise<() => void> => new Promise((resolve) => (hold = { text, resolve }))
  const gate = (): Transform =>
    new Transform({
      transform: (bytes: Buffer, _, pass) => {
        if (hold === undefined || !bytes.includes(hold.text)) return pass(null, bytes)
        hold.resolve(() => pass(null, bytes))
        hold = undefined
      },
    })
  const server = createServer((from) => {
    accepted++
    if (isHanging) return void sockets.add(from.on('error', () => undefined))
    const to = connect(Number(target.port), target.hostname)
    for (const [socket, other] of [
      [from, to],
      [to, from],
    ] as const) {
      sockets.add(socket)
      socket.on('close', () => {
        sockets.delete(socket)
        other.destroy()
      })
      // A stopped member refuses the connection, so the client's is closed too.
      socket.on('error', () => other.destroy())
    }
    from.pipe(gate()).pipe(to).pipe(from)
    to.on('data', ({ length }: Buffer) => (received += length))
  })
  await new Promise<void>((resolve) => server.listen(port, host, resolve))
  const close = (): void => {
    server.close()
    cut()
  }
  const hang = (): void => {
    isHanging = true
    for (const socket of sockets) socket.unpipe().pause()
  }
  const heal = (): void => {
    isHanging = false
    cut()
  }
  const admit = (): void => void (isHanging = false)
  const lead = (other: string): void => void (target = new URL(other))
  return {
    endpoint: `http://${host}:${(server.address() as AddressInfo).port}`,
    accepted: () => accepted,
    received: () => received,
    cut,
    lead,
    holdAt,
    hang,
    admit,
    heal,
    close,
  }
}
