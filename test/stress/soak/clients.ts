// Clients of a soak run: residents stay connected for the whole run, and visitors come and go. Neither keeps a history.
import assert from 'node:assert/strict'
import type { SeededRandom } from '#support/base.ts'
import type { LeaseKeepAliveResponse, PutResponse, RangeResponse, WatchResponse } from '../../support/messages.ts'
import {
  type Connection,
  type Duplex,
  type Method,
  type Route,
  base64,
  connect,
  ignoring,
  persist,
} from './connection.ts'
import { USER } from './deployment.ts'

/** Outlasts every pause. */
const LONG_TTL_SECONDS = 600
const LARGE_VALUE_BYTES = 200_000
const LEASE_GONE = /lease not found/

export interface Counts {
  visits: number
  calls: number
  repeated: number
}

type Watches = Duplex<Partial<WatchResponse>>

const keyOf = (name: string): string => base64(USER.prefix + name)
/** Name of the lock that the resident of a route holds. */
const homeOf = ({ name, protocol }: Route): string => `home/${name}-${protocol}`

/** A connection with a login. Each of its calls may take effect twice. */
export class Session {
  readonly route: Route
  readonly random: SeededRandom
  readonly #counts: Counts
  readonly #connection: Connection
  #token = ''

  constructor(route: Route, random: SeededRandom, counts: Counts) {
    this.route = route
    this.random = random
    this.#counts = counts
    this.#connection = connect(route)
  }

  async login(): Promise<void> {
    const { name, password } = USER
    this.#token = (await this.call<{ token: string }>('Auth/Authenticate', { name, password })).token
  }

  call<T>(method: Method, request: object): Promise<T> {
    this.#counts.calls++
    return persist(
      () => this.#connection.call<T>(method, request, this.#token),
      () => void this.#counts.repeated++,
    )
  }

  stream<T>(method: Method): Duplex<T> {
    return this.#connection.stream(method, this.#token)
  }

  /** Chooses the ID itself, so that a repeated grant leaves no second lease. */
  async grant(TTL: number): Promise<string> {
    const ID = String((this.random.uint64() >> 1n) | 1n)
    await this.call('Lease/LeaseGrant', { ID, TTL }).catch(ignoring(/lease already exists/))
    return ID
  }

  /** Returns the revision. */
  async put(key: string, lease: string): Promise<number> {
    const { random } = this
    const value = Buffer.alloc(random.below(random.chance(5) ? LARGE_VALUE_BYTES : 500), random.bytes(64))
    const { header } = await this.call<PutResponse>('KV/Put', { key, lease, value: value.toString('base64') })
    return Number(header.revision)
  }

  close(): void {
    this.#connection.close()
  }
}

/** Holds a lease, a lock and a watch. It never opens its streams again, since that would free what they have leaked. */
export class Resident {
  readonly #session: Session
  readonly #lease: string
  readonly #key: string
  readonly #watches: Watches
  readonly #renewals: Duplex<LeaseKeepAliveResponse>
  /** Version and revision of the key in the last event. */
  #version = 0
  #revision = 0

  private constructor(session: Session, lease: string) {
    this.#session = session
    this.#lease = lease
    this.#key = keyOf(homeOf(session.route))
    this.#watches = session.stream('Watch/Watch')
    this.#renewals = session.stream('Lease/LeaseKeepAlive')
  }

  static async start(session: Session): Promise<Resident> {
    await session.login()
    const resident = new Resident(session, await session.grant(LONG_TTL_SECONDS))
    await session.call('v3lockpb.Lock/Lock', { name: resident.#key, lease: resident.#lease })
    await resident.#watch(resident.#key)
    return resident
  }

  /** @throws when it has lost its lease, an event or a stream. */
  async step(): Promise<void> {
    this.#renewals.send({ ID: this.#lease })
    assert.equal(Number((await this.#renewals.next()).TTL), LONG_TTL_SECONDS, 'the lease was lost')
    const { watch_id } = await this.#watch(keyOf(`unused/${this.#revision}`))
    const revision = await this.#session.put(this.#key, this.#lease)
    await this.#readUntil(() => this.#revision >= revision)
    this.#watches.send({ cancel_request: { watch_id } })
    await this.#readUntil(({ canceled }) => canceled)
  }

  async #watch(key: string): Promise<Partial<WatchResponse>> {
    this.#watches.send({ create_request: { key } })
    const response = await this.#readUntil(({ created }) => created)
    assert.ok(!response.canceled, response.cancel_reason)
    return response
  }

  async #readUntil(isLast: (response: Partial<WatchResponse>) => unknown): Promise<Partial<WatchResponse>> {
    for (;;) {
      const response = await this.#watches.next()
      for (const { kv } of response.events ?? []) {
        assert.equal(Number(kv.version), ++this.#version, 'an event was missed or repeated')
        this.#revision = Number(kv.mod_revision)
      }
      if (isLast(response)) return response
    }
  }
}

/** Uses keys that nobody has used before. Leaves behind a watch, a wait for a lock, and a lease that has to expire. */
export async function visit(session: Session): Promise<void> {
  await session.login()
  const lease = await session.grant(LONG_TTL_SECONDS)
  const own = (name: string): string => keyOf(`visit/${lease}/${name}`)
  const range = { key: own(''), range_end: own('~') }
  const watches: Watches = session.stream('Watch/Watch')
  watches.send({ create_request: { ...range, prev_kv: true } })
  assert.ok((await watches.next()).created, 'no watch was created')
  await session.put(own('deleted'), lease)
  assert.ok((await watches.next()).events?.length, 'no event arrived')

  const short = await session.grant(1)
  await session.put(own('expires'), short).catch(ignoring(LEASE_GONE))
  session.stream('v3lockpb.Lock/Lock').send({ name: keyOf(homeOf(session.route)), lease: short })

  const name = keyOf(`shared/${session.random.below(3)}`)
  const { key } = await session.call<{ key: unknown }>('v3lockpb.Lock/Lock', { name, lease })
  assert.ok(Number((await session.call<RangeResponse>('KV/Range', range)).count) > 0, 'a key was lost')
  await session.call('KV/Range', { ...range, serializable: true })
  await session.call('KV/DeleteRange', { key: own('deleted') })
  if (session.random.chance(50)) await session.call('v3lockpb.Lock/Unlock', { key })
  await session.call('Lease/LeaseRevoke', { ID: lease }).catch(ignoring(LEASE_GONE))
}
