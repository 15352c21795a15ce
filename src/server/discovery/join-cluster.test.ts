import t from 'tap'
import { memberId } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { type Registration, joinCluster, registerAndList } from './join-cluster.ts'
import { membersPrefix, parseSize, sizeKey } from './member-list.ts'
import type { DiscoveryService, DiscoveryEntry } from './service.ts'

/** Discovery service in memory. Its watchers see writes until they are cut off. */
class MemoryRegistry implements DiscoveryService {
  readonly entries = new Map<string, DiscoveryEntry>()
  revision = 1
  /** Number of calls that fail before one succeeds. */
  failures = 0
  readonly #waiting = new Set<{ wake: () => void; fail: (error: Error) => void }>()

  put(key: string, value: string): void {
    this.revision++
    this.entries.set(key, { key, value, createRevision: this.entries.get(key)?.createRevision ?? this.revision })
    this.#waiting.forEach(({ wake }) => wake())
    this.#waiting.clear()
  }

  /** Ends all watches with an error. */
  cut(): void {
    this.#waiting.forEach(({ fail }) => fail(new Error('connection lost')))
    this.#waiting.clear()
  }

  async read(key: string): Promise<string | undefined> {
    this.#mayFail()
    return this.entries.get(key)?.value
  }

  async list(prefix: string): Promise<{ entries: DiscoveryEntry[]; revision: number }> {
    this.#mayFail()
    const entries = [...this.entries.values()].filter(({ key }) => key.startsWith(prefix))
    return { entries: entries.sort((a, b) => (a.key < b.key ? -1 : 1)), revision: this.revision }
  }

  async write(key: string, value: string): Promise<void> {
    this.#mayFail()
    this.put(key, value)
  }

  async *changes(prefix: string, revision: number): AsyncGenerator<DiscoveryEntry[], void, undefined> {
    for (let next = revision; ;) {
      const found = [...this.entries.values()].filter(
        ({ key, createRevision }) => key.startsWith(prefix) && createRevision >= next,
      )
      next = this.revision + 1
      if (found.length > 0) yield found
      else {
        await new Promise<void>((wake, fail) => this.#waiting.add({ wake, fail }))
      }
    }
  }

  close(): void {
    this.cut()
  }

  #mayFail(): void {
    if (this.failures-- > 0) throw new Error('context deadline exceeded')
  }
}

const TOKEN = 't'
const keyOf = (id: string): string => `/_etcd/registry/t/members/${id}`

const world = (size: string | undefined, ...registered: [id: string, value: string][]) => {
  const service = new MemoryRegistry()
  if (size !== undefined) service.put('/_etcd/registry/t/_config/size', size)
  for (const [id, value] of registered) service.put(keyOf(id), value)
  const clock = new HandClock()
  const { logger, lines } = recordingLogger()
  const join = (id: bigint, record: string): Promise<string> => {
    const request: Registration = { token: TOKEN, memberId: memberId(id), record }
    return joinCluster(request, { service, clock, logger })
  }
  return { service, clock, lines, join, messages: () => lines.map(({ message }) => message) }
}

/** The registry does no I/O, so one turn runs all that can run. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

t.test('members wait for each other and agree on the order of registration', async (t) => {
  const { join, service, lines } = world('3')
  const joining = [join(0xcn, 'c=http://c:1'), join(0xan, 'a=http://a:1,a=http://a:2')]
  await settled()
  matches(t, lines.at(-1), {
    message: 'waiting for peers from discovery service',
    fields: { clusterSize: 3, 'found-peers': 2 },
  })
  joining.push(join(0xbn, 'b=http://b:1'))
  const all = await Promise.all(joining)
  t.same(new Set(all), new Set(['c=http://c:1,a=http://a:1,a=http://a:2,b=http://b:1']))
  t.same(service.entries.get(keyOf('a'))?.value, 'a=http://a:1,a=http://a:2')
})

t.test('refuses a member when the cluster is full', async (t) => {
  const { join, service } = world('2', ['2', 'b=http://b:1'], ['1', 'a=http://a:1'])
  await rejects(t, join(3n, 'c=http://c:1'), { message: 'discovery: cluster is full' })
  t.notOk(service.entries.has(keyOf('3')), 'nothing is left behind')
  t.equal(await join(1n, 'a=http://a:1'), 'b=http://b:1,a=http://a:1', 'a member of it may start again')
})

t.test('refuses the second of two members that take the last slot at once', async (t) => {
  const { join } = world('1')
  const outcomes = await Promise.allSettled([join(1n, 'a=http://a:1'), join(2n, 'b=http://b:1')])
  t.same(
    outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : (outcome.reason as Error).message)),
    ['a=http://a:1', 'discovery: cluster is full'],
  )
})

t.test('refuses tokens without a valid size', async (t) => {
  await rejects(t, world(undefined).join(1n, 'a=http://a:1'), { message: 'discovery: size key not found' })
  for (const size of ['', '0', '-1', 'three', '3 ', '1.5', '9223372036854775808']) {
    await rejects(t, world(size).join(1n, 'a=http://a:1'), { message: 'discovery: size key is bad' }, size)
  }
  const bad = world('2', ['1', 'a=nonsense'])
  await rejects(t, bad.join(2n, 'b=http://b:1'), { message: 'discovery: invalid peer URL' })
})

t.test('skips entries that do not describe a member', async (t) => {
  const { join, lines } = world('2', ['1', 'nonsense'])
  const joining = join(2n, 'b=http://b:1')
  await settled()
  t.equal(lines.filter(({ message }) => message === 'invalid peer info returned from discovery service').length, 2)
  t.equal(await Promise.race([joining, settled().then(() => 'waits')]), 'waits')
})

t.test('retries with growing pauses while the discovery service does not respond', async (t) => {
  const { join, service, clock, lines, messages } = world('1')
  service.failures = 10
  const joining = join(1n, 'a=http://a:1')
  const pauses: unknown[] = []
  for (let i = 0; i < 10; i++) {
    await settled()
    pauses.push(lines.at(-1)?.fields.backoff)
    clock.tick(256_000)
  }
  t.equal(await joining, 'a=http://a:1')
  t.same(pauses, ['2s', '4s', '8s', '16s', '32s', '1m4s', '2m8s', '4m16s', '4m16s', '4m16s'])
  t.same(messages().slice(0, 2), [
    'failed to get cluster size from discovery service',
    'retry connecting to discovery service',
  ])
})

t.test('sees registrations from the time of a lost connection', async (t) => {
  const { join, service, clock, messages } = world('2')
  const joining = join(1n, 'a=http://a:1')
  await settled()
  service.cut()
  await settled()
  service.put(keyOf('2'), 'b=http://b:1')
  clock.tick(2_000)
  t.equal(await joining, 'a=http://a:1,b=http://b:1')
  t.equal(messages().at(-1), 'found all needed peers from discovery service')
})

t.test('validates keys and sizes', async (t) => {
  t.equal(sizeKey('a/../b/'), '/_etcd/registry/b/_config/size')
  t.equal(membersPrefix('x'), '/_etcd/registry/x/members')
  const { below } = seededRandom()
  const parts = ['0', '1', '9', '00', '+', '-', ' ', '_', '.', 'e', 'x', '9223372036854775807']
  for (let round = 0; round < 3000; round++) {
    const text = Array.from({ length: below(4) }, () => parts[below(parts.length)]!).join('')
    const value = /^[+-]?\d+$/.test(text) ? BigInt(text.replace('+', '')) : 0n
    const isSize = value > 0n && value < 2n ** 63n
    // Sizes from 2^53 on need not be exact: each of them means to wait for ever.
    if (value < 2n ** 53n && (parseSize(text) !== undefined) !== isSize) t.fail(text)
  }
})

t.test('a member that finds its cluster by itself registers once, also when the cluster is full', async (t) => {
  const { service } = world('2', ['2', 'b=http://b:1'], ['1', 'a=http://a:1'])
  const request = (id: bigint, record: string): Registration => ({ token: TOKEN, memberId: memberId(id), record })
  const records = ['b=http://b:1', 'a=http://a:1', 'c=http://c:1']
  t.same(await registerAndList(request(3n, 'c=http://c:1'), service), { size: 2, records })
  const { revision } = service
  t.same(await registerAndList(request(2n, 'b=http://b:1'), service), { size: 2, records }, 'the order stays')
  t.equal(service.revision, revision)
  const { service: empty } = world(undefined)
  await rejects(t, registerAndList(request(1n, 'a=http://a:1'), empty), { message: 'discovery: size key not found' })
  t.equal(empty.entries.size, 0, 'nothing is left behind')
})
