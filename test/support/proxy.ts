// An HTTP proxy on this machine. Whatever host a client names, it leads to 127.0.0.1.
import { createServer, request, type IncomingMessage } from 'node:http'
import { connect, type AddressInfo, type Socket } from 'node:net'
import type { Workbench } from './workbench.ts'

export class HttpProxy {
  /** Method and target of each request. */
  readonly requests: string[] = []
  /** `user:password` that it demands. */
  user = ''
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((incoming, response) => {
    if (!this.#admits(incoming)) return void response.writeHead(407).end('<html>who are you?</html>')
    const { port, pathname, search } = new URL(incoming.url!)
    const { method, headers } = incoming
    const onward = request({ host: '127.0.0.1', port, path: pathname + search, method, headers }, (answer) => {
      response.writeHead(answer.statusCode!, answer.headers)
      answer.pipe(response)
    })
    onward.on('error', () => response.destroy())
    incoming.pipe(onward)
  })

  static async start(workbench: Workbench): Promise<HttpProxy> {
    const proxy = workbench.own(new HttpProxy())
    await new Promise<void>((resolve) => proxy.#server.listen(0, '127.0.0.1', resolve))
    return proxy
  }

  constructor() {
    this.#server.on('connection', (socket) => this.#keep(socket))
    this.#server.on('connect', (incoming, client: Socket) => {
      if (!this.#admits(incoming)) return void client.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n<html>')
      const server = connect(Number(incoming.url!.split(':').at(-1)), '127.0.0.1', () => {
        client.write('HTTP/1.1 200 Connection established\r\n\r\n')
        client.pipe(server).pipe(client)
      })
      this.#keep(server)
      // After an orderly close the rest of the data is still in flight.
      server.on('close', (hadError) => (hadError ? client.destroy() : client.end()))
      client.on('close', (hadError) => (hadError ? server.destroy() : server.end()))
    })
  }

  /** `user`: its part of a URL, encoded. */
  url(user = ''): string {
    return `http://${user === '' ? '' : `${user}@`}127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket)).on('error', () => socket.destroy())
  }

  #admits({ method, url, headers }: IncomingMessage): boolean {
    this.requests.push(`${method} ${url}`)
    const given = headers['proxy-authorization'] ?? 'Basic '
    return this.user === Buffer.from(given.slice('Basic '.length), 'base64').toString()
  }
}
