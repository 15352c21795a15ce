// Compares the Lock and Election services over gRPC with etcd 3.7: the same calls must give equal responses.
//
//   QUORATE_SUBJECT=reference    real etcd on both sides: tests the suite itself
//
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import t from 'tap'
import { CallFailure, GrpcClient, type Stream } from '../../support/grpc-client.ts'
import type { Header, LeaseGrantResponse, RangeResponse } from '../../support/messages.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.jobs = 3

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const PATIENCE = { timeoutMs: 30_000 }
/** Deadline of calls that wait until it passes. They must have entered the queue by then. */
const DEADLINE_MS = 3000

/** One server with the results of its scenario. The scenario chooses the lease ids, so keys are equal on both sides. */
class Party {
  readonly client: GrpcClient
  readonly shown: unknown[] = []
  readonly #url: string
  /** Ids chosen by the server, as decimal text. */
  readonly #chosen: string[] = []

  constructor(client: GrpcClient, url: string) {
    this.#url = url
    this.client = client
  }

  /** Makes a call and records its response or error. */
  async call(method: string, request: object = {}, timeoutMs?: number): Promise<void> {
    this.note(method, await this.#outcome(method, request, timeoutMs))
  }

  /** Starts a call that waits; `answer` records its response. */
  start(method: string, request: object): Waiting {
    const stream = this.client.stream<object>(method)
    stream.send(request)
    stream.halfClose()
    return new Waiting(method, stream)
  }

  async answer({ method, stream }: Waiting): Promise<void> {
    const message = await stream.next(PATIENCE.timeoutMs).catch(failureText)
    this.note(method, message)
  }

  async grant(...ids: number[]): Promise<void> {
    for (const ID of ids) await this.client.call<LeaseGrantResponse>('Lease/LeaseGrant', { ID, TTL: 600 })
  }

  async keys(prefix = ''): Promise<string[]> {
    const end =
      prefix === '' ? '\0' : `${prefix.slice(0, -1)}${String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)}`
    const { kvs } = await this.client.call<RangeResponse>('KV/Range', {
      key: bytes(prefix === '' ? '\0' : prefix),
      range_end: bytes(end),
    })
    return kvs.map(({ key }) => key.toString('latin1'))
  }

  /** Records the existing keys once there are `count`. */
  async showKeys(count: number): Promise<void> {
    let keys: string[] = []
    await waitFor(`${count} keys`, async () => (keys = await this.keys()).length === count, {
      ...PATIENCE,
      detail: () => keys.join(),
    })
    this.note('keys', keys)
  }

  /** Starts a Lock or Campaign, and resolves once its key is in the queue. */
  async enqueue(method: string, request: object): Promise<Waiting> {
    const count = (await this.keys()).length
    const waiting = this.start(method, request)
    await this.showKeys(count + 1)
    return waiting
  }

  /**
   * Runs `action`, and resolves once the store has served `count` reads since. An observer without a leader reads the
   * queue, then watches it from that revision.
   */
  async untilRead<T>(count: number, action: () => T | Promise<T>): Promise<T> {
    const goal = (await this.#reads()) + count
    const result = await action()
    await waitFor(`${count} reads`, async () => (await this.#reads()) >= goal, PATIENCE)
    return result
  }

  note(what: string, value: unknown): void {
    this.shown.push([what, this.#plain(value)])
  }

  async #reads(): Promise<number> {
    const metrics = await (await fetch(`${this.#url}/metrics`)).text()
    return Number(/^etcd_mvcc_range_total (\d+)$/m.exec(metrics)?.[1])
  }

  async #outcome(method: string, request: object, timeoutMs = PATIENCE.timeoutMs): Promise<unknown> {
    return this.client.call<object>(method, request, { timeoutMs }).catch(failureText)
  }

  /** Returns readable values without the term; ids chosen by the server become names. */
  #plain(value: unknown): unknown {
    const text = JSON.stringify(value, (key, field: unknown) => {
      if (key === 'header' && field !== null) return (field as Header).revision
      if (isBuffer(field)) return Buffer.from(field.data).toString('latin1')
      return field
    })
    if (text === undefined) return undefined
    return text.replace(/\b(?:\d{15,19}|[0-9a-f]{14,16})\b/g, (found) => {
      const id = (/^\d{17,}$/.test(found) ? BigInt(found) : BigInt(`0x${found}`)).toString()
      if (!this.#chosen.includes(id)) this.#chosen.push(id)
      return `<lease ${this.#chosen.indexOf(id)}>`
    })
  }
}

class Waiting {
  readonly method: string
  readonly stream: Stream<object>

  constructor(method: string, stream: Stream<object>) {
    this.method = method
    this.stream = stream
  }

  cancel(): void {
    // The client ends the call itself, so its error does not matter.
    this.stream.next().catch(() => undefined)
    this.stream.cancel()
  }
}

const isBuffer = (value: unknown): value is { data: number[] } =>
  typeof value === 'object' && value !== null && 'type' in value && value.type === 'Buffer'

const failureText = (error: unknown): string => {
  // At a deadline either side may end the call first.
  if (error instanceof CallFailure) return error.message.replace(/^(DEADLINE_EXCEEDED|CANCELLED): .*/, 'too late')
  throw error
}

const LOCK = 'v3lockpb.Lock/Lock'
const UNLOCK = 'v3lockpb.Lock/Unlock'
const CAMPAIGN = 'v3electionpb.Election/Campaign'
const PROCLAIM = 'v3electionpb.Election/Proclaim'
const RESIGN = 'v3electionpb.Election/Resign'
const LEADER = 'v3electionpb.Election/Leader'
const OBSERVE = 'v3electionpb.Election/Observe'

const lockOf = (name: string, lease: number | string): object => ({ name: bytes(name), lease })
const campaignOf = (lease: number, value: string, name = 'e'): object => ({
  name: bytes(name),
  lease,
  value: bytes(value),
})
const leaderOf = (lease: number, rev: number, name = 'e'): object => ({
  name: bytes(name),
  key: bytes(`${name}/${lease.toString(16)}`),
  rev,
  lease,
})

const scenarios: Readonly<Record<string, (party: Party) => Promise<void>>> = {
  async 'a lock that nobody holds, taken again, given back'(party) {
    await party.grant(0xa1, 0xa2)
    await party.call(LOCK, lockOf('m', 0xa1))
    await party.call(LOCK, lockOf('m', 0xa1))
    await party.call(LOCK, lockOf('', 0xa2))
    await party.call(LOCK, lockOf('m/n', 0xa2))
    await party.showKeys(3)
    await party.call(UNLOCK, { key: bytes('m/a1') })
    await party.call(UNLOCK, { key: bytes('m/a1') })
    await party.call(UNLOCK, {})
    // The key of m/n belongs to the queue of m.
    await party.call(LOCK, lockOf('m', 0xa1), DEADLINE_MS)
    await party.showKeys(2)
    await party.call(UNLOCK, { key: bytes('m/n/a2') })
    await party.call(LOCK, lockOf('m', 0xa1))
  },

  async 'leases that are unknown, negative, or the server’s'(party) {
    await party.call(LOCK, lockOf('m', 77))
    await party.call(CAMPAIGN, campaignOf(77, 'v'))
    await party.grant(-5)
    await party.call(LOCK, lockOf('m', '-5'))
    await party.call(LOCK, lockOf('other', 0))
    await party.call('Lease/LeaseLeases')
    await party.showKeys(2)
  },

  async 'waiting for a lock in the order of arrival'(party) {
    const leases = [1, 2, 3, 4]
    await party.grant(...leases)
    await party.call(LOCK, lockOf('m', 1))
    const waiting: Waiting[] = []
    for (const lease of leases.slice(1)) waiting.push(await party.enqueue(LOCK, lockOf('m', lease)))
    for (const [i, next] of waiting.entries()) {
      party.note(
        'answers',
        waiting.map(({ stream }) => stream.waiting),
      )
      await party.call(UNLOCK, { key: bytes(`m/${leases[i]}`) })
      await party.answer(next)
    }
  },

  async 'a client that leaves while it waits, by itself or at its deadline'(party) {
    await party.grant(1, 2, 3)
    await party.call(LOCK, lockOf('m', 1))
    const left = party.start(LOCK, lockOf('m', 2))
    await party.showKeys(2)
    left.cancel()
    await party.showKeys(1)
    await party.call(LOCK, lockOf('m', 3), DEADLINE_MS)
    await party.showKeys(1)
    await party.call(CAMPAIGN, campaignOf(1, 'one'))
    const candidate = party.start(CAMPAIGN, campaignOf(2, 'two'))
    await party.showKeys(3)
    candidate.cancel()
    await party.showKeys(2)
    await party.call(CAMPAIGN, campaignOf(3, 'three'), DEADLINE_MS)
    await party.showKeys(2)
  },

  async 'a lease that ends while its lock waits'(party) {
    await party.grant(1, 2, 3)
    await party.call(LOCK, lockOf('m', 1))
    const second = await party.enqueue(LOCK, lockOf('m', 2))
    const third = await party.enqueue(LOCK, lockOf('m', 3))
    await party.call('Lease/LeaseRevoke', { ID: 2 })
    await party.showKeys(2)
    // A lock that was granted too early also shows in the revision of its response.
    party.note('still waiting', [second.stream.waiting, third.stream.waiting])
    await party.call('Lease/LeaseRevoke', { ID: 1 })
    await party.answer(second)
    await party.answer(third)
  },

  async 'a whole election'(party) {
    await party.grant(1, 2, 3)
    await party.call(LEADER, { name: bytes('e') })
    await party.call(CAMPAIGN, campaignOf(1, 'one'))
    await party.call(LEADER, { name: bytes('e') })
    await party.call(CAMPAIGN, campaignOf(1, 'one'))
    await party.call(CAMPAIGN, campaignOf(1, 'uno'))
    await party.call(LEADER, { name: bytes('e') })
    const second = await party.enqueue(CAMPAIGN, campaignOf(2, 'two'))
    await party.call(PROCLAIM, { leader: leaderOf(1, 2), value: bytes('eins') })
    await party.call(LEADER, { name: bytes('e') })
    await party.call(PROCLAIM, { leader: leaderOf(1, 3), value: bytes('no') })
    await party.call(RESIGN, { leader: leaderOf(1, 3) })
    await party.call(RESIGN, { leader: leaderOf(1, 2) })
    await party.answer(second)
    await party.call(PROCLAIM, { leader: leaderOf(1, 2), value: bytes('no') })
    await party.call(LEADER, { name: bytes('e') })
    await party.call(RESIGN, { leader: leaderOf(1, 2) })
  },

  async 'leader keys that are missing, empty or without lease'(party) {
    await party.grant(1)
    await party.call(PROCLAIM, { value: bytes('v') })
    await party.call(RESIGN)
    await party.call(PROCLAIM, { leader: {}, value: bytes('v') })
    await party.call(RESIGN, { leader: {} })
    await party.call(CAMPAIGN, campaignOf(1, 'one'))
    await party.call(PROCLAIM, { leader: { ...leaderOf(1, 2), lease: 0 }, value: bytes('free') })
    await party.call(LEADER, { name: bytes('e') })
    await party.call(LEADER, {})
    await party.call(CAMPAIGN, { value: bytes('nameless'), lease: 1 })
    await party.call(LEADER, {})
  },

  async 'observing leaders come and go'(party) {
    await party.grant(1, 2)
    await party.client.call('KV/Put', { key: bytes('e0'), value: bytes('no candidate') })
    const early = await party.untilRead(1, () => party.start(OBSERVE, { name: bytes('e') }))
    await party.call(CAMPAIGN, campaignOf(1, 'one'))
    await party.answer(early)
    const late = party.start(OBSERVE, { name: bytes('e') })
    await party.answer(late)
    const both = async (): Promise<void> => {
      await party.answer(early)
      await party.answer(late)
    }
    await party.call(PROCLAIM, { leader: leaderOf(1, 3), value: bytes('uno') })
    await both()
    const next = await party.enqueue(CAMPAIGN, campaignOf(2, 'two'))
    await party.client.call('KV/Put', { key: bytes('other'), value: bytes('v') })
    await party.call(RESIGN, { leader: leaderOf(1, 3) })
    await party.answer(next)
    await both()
    // The comparison in Resign is a read too.
    await party.untilRead(3, () => party.call(RESIGN, { leader: leaderOf(2, 5) }))
    const { revision } = (await party.client.call<RangeResponse>('KV/Range', { key: bytes('x') })).header
    await party.client.call('KV/Compact', { revision, physical: true })
    await party.call(CAMPAIGN, campaignOf(1, 'again'))
    await both()
    party.note('more', [early.stream.waiting, late.stream.waiting])
    early.cancel()
    late.cancel()
  },

  async 'several candidates put in one transaction'(party) {
    const seen = await party.untilRead(1, () => party.start(OBSERVE, { name: bytes('e') }))
    const put = (key: string): object => ({ request_put: { key: bytes(key), value: bytes(key) } })
    await party.client.call('KV/Txn', { success: [put('e/b'), put('e/a')] })
    await party.answer(seen)
    await party.client.call('KV/DeleteRange', { key: bytes('e/a') })
    await party.untilRead(1, () => party.client.call('KV/DeleteRange', { key: bytes('e/b') }))
    await party.client.call('KV/Txn', { success: [put('e/d'), put('e/c')] })
    await party.answer(seen)
    seen.cancel()
  },
}

for (const [name, scenario] of Object.entries(scenarios)) {
  t.test(name, async (t) => {
    const workbench = new Workbench(t)
    const { reference, subject } = await workbench.startBoth({ version: '3.7', flags: QUICK_START })
    const [expected, found] = await Promise.all(
      [reference, subject].map(async ({ endpoint, url }) => {
        const party = new Party(workbench.own(new GrpcClient(endpoint)), url)
        await scenario(party)
        return party.shown
      }),
    )
    t.ok(expected!.length > 1, 'the scenario shows something')
    t.same(found, expected)
    if (process.env.SHOW !== undefined) console.log(expected!.map((line) => `# ${JSON.stringify(line)}`).join('\n'))
  })
}
