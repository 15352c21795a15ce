// Registries on 127.0.0.1 that end with the test.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { json } from 'node:stream/consumers'
import type { CertificateLab } from '#support/net/tls/certificates.ts'
import { freePort, isListening } from '../../support/ports.ts'
import { mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const TLS_HANDSHAKE = 22

/**
 * Starts the registry of the project Distribution, with a certificate of `ca.crt`, and returns host:port. The port also
 * serves plain HTTP: on a loopback address `docker manifest` reads with TLS, but buildx writes without.
 */
export async function startImageRegistry(workbench: Workbench, lab: CertificateLab): Promise<string> {
  lab.createCa('ca')
  lab.certificate('ca', 'registry')
  const directory = workbench.directory()
  const start = async (tls: object): Promise<number> => {
    const port = await freePort()
    const config = join(directory, `${port}.yml`)
    const storage = { filesystem: { rootdirectory: directory } }
    writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: `127.0.0.1:${port}`, tls } }))
    const child = workbench.spawn(mustFindTool('docker-registry'), ['serve', config])
    await waitFor('the registry', () => isListening(port), { detail: () => child.stderr })
    return port
  }
  const plain = await start({})
  const secure = await start({ certificate: lab.path('registry.crt'), key: lab.path('registry.key') })
  const front = createTcpServer((socket) => {
    // A client that leaves reports its own failure.
    socket.on('error', () => socket.destroy())
    socket.once('data', (first) => {
      const behind = connect(first[0] === TLS_HANDSHAKE ? secure : plain, '127.0.0.1')
      behind.write(first)
      pipeline(socket, behind, socket, () => socket.destroy())
    })
  })
  await once(workbench.own(front).listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(front.address() as AddressInfo).port}`
}

interface Publication {
  readonly _attachments: Readonly<Record<string, { readonly data: string }>>
}

/** A mock of npm's registry, which takes each package once. */
export class PackageRegistry {
  readonly #published = new Map<string, Publication>()
  /** Name of a package that it refuses. */
  refused: string | undefined
  readonly #server = createServer((request, response) => {
    const name = request.url!.slice(1)
    const known = this.#published.get(name)
    const respond = (status: number, body = {}): void => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
    }
    if (request.method !== 'PUT') return respond(known === undefined ? 404 : 200, known)
    void json(request).then((body) => {
      if (known !== undefined || name === this.refused) return respond(403)
      this.#published.set(name, body as Publication)
      respond(201)
    })
  })

  /** Returns the URL. */
  async open(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  tarballOf(name: string): Buffer | undefined {
    const [attachment] = Object.values(this.#published.get(name)?._attachments ?? {})
    return attachment && Buffer.from(attachment.data, 'base64')
  }

  close(): void {
    this.#server.close()
  }
}
