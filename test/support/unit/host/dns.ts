// Test support: a name server on a loopback address with records of its own, which forwards no queries.

import { type Socket, createSocket } from 'node:dgram'

export interface Zone {
  /** SRV records by name, such as `_etcd-server._tcp.example.test`. */
  readonly services: Readonly<Record<string, readonly ZoneService[]>>
  /** IPv4 addresses by host. */
  readonly hosts: Readonly<Record<string, string>>
  /** Queries for names in this domain get no answer. */
  readonly silentDomain?: string | undefined
}

interface ZoneService {
  readonly host: string
  readonly port: number
  readonly priority?: number
  readonly weight?: number
}

const A = 1
const SRV = 33
const HEADER_BYTES = 12
const TTL_SECONDS = 1
const SERVER_FAILURE = 2
const NO_SUCH_NAME = 3

export class TestNameServer {
  /** Queried names, in order. */
  readonly asked: string[] = []
  /** While false, no query is answered. */
  answers = true
  /** While true, it neither knows a zone nor recurses. */
  isLame = false
  /** Names that it cannot look up. */
  readonly broken = new Set<string>()
  readonly #socket: Socket = createSocket('udp4')
  readonly #zone: Zone
  /** Sends the answers for the silent domain; undefined once it answers too. */
  #held: (() => void)[] | undefined = []

  constructor(zone: Zone) {
    this.#zone = zone
    this.#socket.on('message', (query, { port, address }) => {
      const answer = this.#answer(query)
      const isSilent = zone.silentDomain !== undefined && this.asked.at(-1)!.endsWith(zone.silentDomain)
      const send = (): void => this.#socket.send(answer, port, address)
      if (isSilent && this.#held !== undefined) this.#held.push(send)
      else if (this.answers) send()
    })
  }

  /** Opens the server and resolves with its port. */
  open(port = 0): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#socket.once('error', reject)
      this.#socket.bind(port, '127.0.0.1', () => resolve(this.#socket.address().port))
    })
  }

  /** Ends the silence of the zone's silent domain, also for the queries so far. */
  release(): void {
    for (const send of this.#held ?? []) send()
    this.#held = undefined
  }

  close(): void {
    this.#socket.close()
  }

  #answer(query: Buffer): Buffer {
    const labels: string[] = []
    let pos = HEADER_BYTES
    for (let length = query[pos]!; length > 0; length = query[pos]!) {
      labels.push(query.toString('latin1', pos + 1, pos + 1 + length))
      pos += length + 1
    }
    const name = labels.join('.').toLowerCase()
    const type = query.readUInt16BE(pos + 1)
    this.asked.push(name)
    const { services, hosts } = this.#zone
    const isKnown = name in services || name in hosts
    const code = this.broken.has(name) ? SERVER_FAILURE : isKnown ? 0 : NO_SUCH_NAME
    const data =
      type === SRV
        ? (services[name] ?? []).map(serviceData)
        : type === A && name in hosts
          ? [hostData(hosts[name]!)]
          : []
    const header = Buffer.alloc(HEADER_BYTES)
    query.copy(header, 0, 0, 2)
    header.writeUInt16BE(this.isLame ? 0x8100 : 0x8580 | code, 2)
    header.writeUInt16BE(1, 4)
    header.writeUInt16BE(data.length, 6)
    return Buffer.concat([header, query.subarray(HEADER_BYTES, pos + 5), ...data.map((bytes) => record(type, bytes))])
  }
}

/** Builds a record for the queried name. */
const record = (type: number, data: Buffer): Buffer => {
  const head = Buffer.alloc(HEADER_BYTES)
  head.writeUInt16BE(0xc000 | HEADER_BYTES, 0)
  head.writeUInt16BE(type, 2)
  head.writeUInt16BE(1, 4)
  head.writeUInt32BE(TTL_SECONDS, 6)
  head.writeUInt16BE(data.length, 10)
  return Buffer.concat([head, data])
}

const hostData = (address: string): Buffer => Buffer.from(address.split('.').map(Number))

const serviceData = ({ host, port, priority = 0, weight = 0 }: ZoneService): Buffer => {
  const head = Buffer.alloc(6)
  head.writeUInt16BE(priority, 0)
  head.writeUInt16BE(weight, 2)
  head.writeUInt16BE(port, 4)
  const labels = host.split('.').map((label) => Buffer.concat([Buffer.from([label.length]), Buffer.from(label)]))
  return Buffer.concat([head, ...labels, Buffer.from([0])])
}
