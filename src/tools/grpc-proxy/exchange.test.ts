// Unary calls on links that the test responds to by hand: repeats, and the memory of large responses.
import t from 'tap'
import {
  closeSource,
  Code,
  type MemberCall,
  type MemberLink,
  type ResponseListener,
  type Status,
} from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { errors } from '../../proto/index.ts'
import { type ExchangeContext, UnaryExchange } from './exchange.ts'
import { Puller } from '#support/api/invoker.ts'
import { matches } from '#support/match.ts'
import { RelayedResponse, LargeResponseBudget } from './large-responses.ts'
import { PROXY_LIMITS } from './limits.ts'
import { UpstreamLinks } from './links.ts'

const { windowBytes, readAheadBytes, responseBytes, unreadMs } = PROXY_LIMITS
const OK: Status = { code: Code.ok, message: '' }
const PIECE = new Uint8Array(16 * 1024)

/** A member's side of a call, which obeys flow control. */
class Call implements MemberCall {
  readonly endpoint: string
  readonly listener: ResponseListener
  windowBytes: number = windowBytes
  sentBytes = 0
  isHeld = false
  isCanceled = false
  #owedBytes = 0
  #sizeBytes = 0
  #onPiece: ((piece: Uint8Array) => void) | undefined

  constructor(endpoint: string, listener: ResponseListener) {
    this.endpoint = endpoint
    this.listener = listener
  }

  write = (): void => undefined
  hold = (): void => void (this.isHeld = true)
  widen = (addedBytes: number): void => void (this.windowBytes += addedBytes)
  cancel = (): void => void (this.isCanceled = true)

  release(): void {
    this.isHeld = false
    this.#owedBytes = 0
  }

  begin(sizeBytes: number): void {
    this.#sizeBytes = sizeBytes
    this.#onPiece = this.listener.onBegun?.(sizeBytes)
    this.sendOn()
  }

  sendOn(): void {
    while (this.sentBytes < this.#sizeBytes && this.#owedBytes < this.windowBytes && !this.isCanceled) {
      this.sentBytes += PIECE.length
      this.#onPiece?.(PIECE)
      if (this.isHeld) this.#owedBytes += PIECE.length
    }
  }
}

class Scene implements ExchangeContext {
  readonly clock = new HandClock()
  readonly large = new LargeResponseBudget(this.clock)
  readonly receiveBytesMax = Infinity
  readonly sent: Call[] = []
  readonly outcomes: (Uint8Array | RelayedResponse | Status)[] = []
  readonly links = new UpstreamLinks({
    clock: this.clock,
    logger: { warn: () => undefined } as never,
    linkTo: (endpoint) => this.#link(endpoint),
  })
  isConnected = true
  calls = 0
  callBytes = 0

  constructor() {
    this.links.use(['a', 'b'])
  }

  start({ isRepeatable = true, isList = false, wholeBytesMax = 0 } = {}): UnaryExchange {
    const note = (outcome: Scene['outcomes'][number]): void => void this.outcomes.push(outcome)
    const exchange = new UnaryExchange(
      this,
      { path: '', isRepeatable, isList },
      PIECE,
      {},
      { wholeBytesMax, onResponse: note, onFailure: note },
    )
    exchange.start()
    return exchange
  }

  /** Starts a call whose response has this size. */
  read(sizeBytes: number, wholeBytesMax = 0, isRepeatable = true): Call {
    this.start({ wholeBytesMax, isRepeatable })
    this.sent.at(-1)!.begin(sizeBytes)
    return this.sent.at(-1)!
  }

  #link(endpoint: string): MemberLink {
    return {
      endpoint,
      failure: '',
      connect: () => this.isConnected,
      call: (_path, _headers, _bytesMax, listener) => this.sent[this.sent.push(new Call(endpoint, listener)) - 1]!,
      close: () => undefined,
    }
  }
}

/** Returns the size of the next block, or the failure; undefined while it is pending. */
function pull(response: unknown): number | Status | undefined {
  const { done, value } = (response as RelayedResponse).blocks.next()
  return done === true ? value : value instanceof Promise ? undefined : (value?.length ?? 0)
}

t.test('a call is repeated only if it was not seen, was refused, or changes nothing', async (t) => {
  for (const [isRepeatable, status, isSent, attempts] of [
    [false, errors.stopped, true, 1],
    [true, errors.stopped, true, 2],
    [true, errors.permissionDenied, true, 1],
    [false, errors.notSupportedForLearner, true, 2],
    [false, errors.stopped, false, 9],
  ] as const) {
    const scene = new Scene()
    scene.start({ isRepeatable })
    for (const { listener } of scene.sent) listener.onEnd(status, isSent)
    t.same([scene.sent.length, scene.outcomes, scene.calls, scene.callBytes], [attempts, [status], 0, 0])
  }
})

t.test('calls that wait for a member start in slices, without the canceled ones', async (t) => {
  const scene = new Scene()
  scene.isConnected = false
  for (let i = 0; i < 1500; i++) scene.start()
  scene.start().cancel()
  scene.isConnected = true
  for (const count of [1024, 1500, 1500]) {
    scene.clock.tick(10)
    t.equal(scene.sent.length, count)
  }
})

t.test('a large response gets its window at once, and is held back while its client does not read', async (t) => {
  const scene = new Scene()
  t.ok(scene.read(6 * 1024 * 1024).windowBytes > 6e6)
  const sizeBytes = 10 * readAheadBytes
  const call = scene.read(sizeBytes)
  let readBytes = 0
  let heldBytes = 0
  while (readBytes < sizeBytes) {
    heldBytes = Math.max(heldBytes, call.sentBytes - readBytes)
    readBytes += pull(scene.outcomes[1]) as number
    call.sendOn()
  }
  t.equal(readBytes, sizeBytes)
  t.ok(heldBytes <= readAheadBytes + 2 * windowBytes)
  for (const response of scene.outcomes) closeSource(response as RelayedResponse)
  t.same([call.isCanceled, scene.clock.timers], [false, 0])
})

t.test('a few lists get their window with the request, and give it back', async (t) => {
  const scene = new Scene()
  const lists = Array.from({ length: 3 }, () => scene.start({ isList: true }))
  t.same(
    scene.sent.map((call) => call.windowBytes > 6e6),
    [true, true, false],
  )
  for (const list of lists) list.cancel()
  t.equal(scene.clock.timers, 0)
})

t.test('a response gets a wider window when memory becomes free', async (t) => {
  const scene = new Scene()
  const other = scene.large.counted(new Uint8Array(responseBytes / 2)) as RelayedResponse
  const call = scene.read(responseBytes)
  t.equal(call.windowBytes, windowBytes)
  closeSource(other)
  pull(scene.outcomes[0])
  t.equal(call.windowBytes, windowBytes + readAheadBytes)
})

t.test('unread responses are bounded together, and are given up when there are many', async (t) => {
  const scene = new Scene()
  const few = scene.read(responseBytes)
  scene.clock.tick(2 * unreadMs)
  t.notOk(few.isCanceled)
  while (scene.outcomes.at(-1) instanceof RelayedResponse) scene.read(responseBytes, 0, false)
  t.same([scene.outcomes.length - 1, scene.outcomes.at(-1)], [PROXY_LIMITS.largeResponses, errors.tooManyRequests])
  const heldBytes = scene.sent.reduce((sum, { sentBytes }) => sum + sentBytes, 0)
  t.ok(heldBytes <= responseBytes / 2 + PROXY_LIMITS.largeResponses * 1.5 * windowBytes)
  scene.clock.tick(unreadMs / 2)
  pull(scene.outcomes[5])
  scene.clock.tick(unreadMs / 2)
  t.same(
    scene.sent.filter(({ isCanceled }) => !isCanceled),
    [scene.sent[5]],
  )
  matches(t, pull(scene.outcomes[6]), { code: Code.resourceExhausted })
})

t.test('large reads beyond the limit wait for a place, and are sent once more', async (t) => {
  const scene = new Scene()
  const { largeReads } = PROXY_LIMITS
  const count = 3 * largeReads
  const exchanges = Array.from({ length: count }, () => scene.start())
  for (const call of scene.sent.splice(0)) call.begin(2 * windowBytes)
  exchanges.at(-1)!.cancel()
  t.same([scene.outcomes.length, scene.large.waitingCalls], [largeReads, count - largeReads - 1])

  for (const response of scene.outcomes.splice(0)) closeSource(response as RelayedResponse)
  await scene.clock.settle()
  t.equal(scene.sent.length, largeReads)
  for (const { listener } of scene.sent.splice(0)) listener.onEnd(errors.permissionDenied, true)
  scene.outcomes.length = 0
  await scene.clock.settle()
  for (const call of scene.sent.splice(0)) call.begin(2 * windowBytes)
  t.equal(scene.outcomes.length, largeReads - 1, 'a read that fails passes its place on')
  for (const response of scene.outcomes) closeSource(response as RelayedResponse)
  t.same([scene.calls, scene.large.waitingCalls, scene.clock.timers], [0, 0, 0])
})

t.test('a response that is gathered waits for memory, which an unread one has to give back', async (t) => {
  const scene = new Scene()
  const unread = scene.large.counted(new Uint8Array(0.75 * responseBytes))
  const call = scene.read(responseBytes / 2, Infinity)
  t.equal(call.sentBytes, windowBytes)
  await scene.clock.advance(unreadMs)
  call.sendOn()
  t.same([call.sentBytes, typeof pull(unread)], [responseBytes / 2, 'object'])
  call.listener.onMessage(PIECE)
  call.listener.onEnd(OK, true)
  t.same([scene.outcomes, scene.clock.timers], [[PIECE], 0])
})

t.test('a pull completes while the member is silent, and fails with the member', async (t) => {
  const scene = new Scene()
  scene.start()
  const { listener } = scene.sent[0]!
  listener.onBegun!(2 * windowBytes)
  const puller = new Puller(scene.outcomes[0] as RelayedResponse)
  puller.pull()
  await scene.clock.advance(100)
  await scene.clock.settle()
  puller.pull()
  listener.onEnd(errors.stopped, true)
  await scene.clock.settle()
  t.same([puller.pieces.map(({ length }) => length), puller.failure, scene.sent.length], [[0], errors.stopped, 1])
})
