// The busiest clients and keys of all members that the browser reaches.

import {
  type GatewayClient,
  GatewayRefused,
  bytesField,
  fieldOf,
  listField,
  numberField,
  textField,
} from './gateway.ts'
import { plainText } from './key-text.ts'
import { type MemberListRow, askMember } from './members.ts'

const ROWS_PER_MEMBER = 50

/** Load of a client or on a key. */
export interface Load {
  /** User, address, certificate and user agent of a client; empty for a key. */
  readonly name: string
  /** The key, or the client's busiest prefix. */
  readonly key: string
  callsPerSecond: number
  bytesPerSecond: number
  failedPerSecond: number
}

export interface ClientLoads {
  /** Busiest first. */
  readonly clients: readonly Load[]
  readonly keys: readonly Load[]
  /** Number of members that responded. */
  readonly members: number
}

export class ClientsReader {
  readonly #gateway: GatewayClient
  /** The login session that was refused for lacking the root role. Asking again would only fill the audit log. */
  #deniedSession: number | undefined

  constructor(gateway: GatewayClient) {
    this.#gateway = gateway
  }

  /**
   * Sums the load per client and key over the member that served the page and `others`, the other quorate members. Returns
   * undefined if the member that served the page does not report its load.
   */
  async read(others: readonly MemberListRow[]): Promise<ClientLoads | undefined> {
    const { session } = this.#gateway
    if (session === this.#deniedSession) return undefined
    const request = { depth: 2, limit: ROWS_PER_MEMBER }
    let own: unknown
    try {
      own = await this.#gateway.call('', 'quorate/activity', request)
    } catch (error) {
      if (error instanceof GatewayRefused && error.failureKind === 'denied') this.#deniedSession = session
      return undefined
    }
    const asked = others.map(({ id, clientUrls }) =>
      askMember(this.#gateway, clientUrls, id, 'quorate/activity', request),
    )
    const bodies = [own, ...(await Promise.all(asked)).filter((body) => body !== undefined)]
    const all = (list: string): Load[] => bodies.flatMap((body) => loadsOf(body, list))
    return { clients: sumOf(all('clients'), 'name'), keys: sumOf(all('keys'), 'key'), members: bodies.length }
  }
}

function loadsOf(body: unknown, list: string): Load[] {
  const seconds = Math.max(1, numberField(body, 'window_ms') / 1000)
  return listField(body, list).map((load) => {
    const text = (field: string): string => textField(fieldOf(load, 'client'), field)
    const [user, certificate] = [text('user'), text('certificate')]
    const name = `${user && `${user}@`}${text('address')}${certificate && certificate !== user ? ` CN=${certificate}` : ''} ${text('agent')}`
    return {
      name: plainText(name.trim()),
      key: bytesField(load, 'key'),
      callsPerSecond: numberField(load, 'calls') / seconds,
      bytesPerSecond: numberField(load, 'bytes') / seconds,
      failedPerSecond: numberField(load, 'failed') / seconds,
    }
  })
}

const busiestFirst = (a: Load, b: Load): number => b.callsPerSecond - a.callsPerSecond

function sumOf(loads: Load[], by: 'name' | 'key'): Load[] {
  const sums = new Map<string, Load>()
  for (const load of loads.sort(busiestFirst)) {
    const sum = sums.get(load[by])
    if (sum === undefined) sums.set(load[by], load)
    else for (const field of ['callsPerSecond', 'bytesPerSecond', 'failedPerSecond'] as const) sum[field] += load[field]
  }
  return [...sums.values()].sort(busiestFirst)
}
