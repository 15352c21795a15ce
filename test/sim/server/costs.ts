// Measures what the members of a simulated cluster do for each update of Kubernetes' kind.
// Load this module after `countBytes` has wrapped Node.js' functions.

import assert from 'node:assert/strict'
import type { FileHandle } from '#src/env/index.ts'
import { BatchWriter } from '#src/net/peer/frames.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { ProcessClock } from '../client/clock.ts'
import { KV, rpcsOf } from './client.ts'
import { Disks } from './disks.ts'
import type { Machine } from './machine.ts'
import { patch } from './patch.ts'
import { type Stage, play } from './stage.ts'

const { Compare, CompareTarget, PutRequest, RangeRequest, RequestOp, TxnRequest } = etcdserverpb
const { WatchCreateRequest, WatchRequest } = etcdserverpb
const WATCH = rpcsOf(etcdserverpb.WatchService)

const OBJECTS = 200
const VALUE = Buffer.alloc(2000, 'v')
const PAGE_KEYS = 50
const ALL = { key: Buffer.from('/pods/'), rangeEnd: Buffer.from('/pods0') }
/** Time within which a member commits its store. */
const COMMIT_MS = 2500

export interface Load {
  readonly writers: number
  /** Whether the leader and the first follower each have a writer's share and a watcher, and that follower a list. */
  readonly hasReaders: boolean
}

/** Amounts by name, for the leader and each follower. */
export type Costs = Record<string, number[]>

export class CostMeter {
  #stage: Stage | undefined
  /** The leader first; empty while nothing is measured. */
  #members: Machine[] = []
  #costs: Costs = {}

  readonly #takeCalls: () => number

  /** `takeCalls` returns the number of the product's function calls since its last call. */
  constructor(takeCalls: () => number) {
    this.#takeCalls = takeCalls
  }

  /** Charges the member whose code runs. */
  add(name: string, amount: number): void {
    const at = this.#running()
    if (at >= 0) (this.#costs[name] ??= [0, 0, 0])[at]! += amount
  }

  /** Whether the code that runs is that of a measured member. */
  get isMeasuring(): boolean {
    return this.#running() >= 0
  }

  #running(): number {
    const running = this.#stage?.world.timeline.running
    return this.#members.findIndex(({ process }) => process?.clock === running)
  }

  /** Stores the objects, and returns the costs of an update while each is updated once. */
  async measure(load: Load): Promise<Costs> {
    this.#costs = {}
    const restores = [this.#countTurns(), this.#countDisks(), this.#countEncodedMessages()]
    try {
      assert.deepEqual(await play((stage) => this.#run(stage, load), { flags: ['--quorate-memory-limit=1GiB'] }), [])
    } finally {
      for (const restore of restores) restore()
    }
    return Object.fromEntries(
      Object.entries(this.#costs).map(([name, amounts]) => [name, amounts.map((amount) => amount / OBJECTS)]),
    )
  }

  async #run(stage: Stage, { writers, hasReaders }: Load): Promise<void> {
    const { client } = (this.#stage = stage)
    const machines = await stage.bootstrap(3)
    const isLeader = ({ process }: Machine): boolean => process?.server.isLeader === true
    const members = [...machines.filter(isLeader), ...machines.filter((machine) => !isLeader(machine))]
    const served = members.slice(0, hasReaders ? 2 : 1)
    const revisions = new Array<number>(OBJECTS).fill(0)
    const updateAll = (count: number): Promise<unknown> =>
      Promise.all(
        Array.from({ length: count }, async (_, writer) => {
          for (let i = writer; i < OBJECTS; i += count)
            revisions[i] = await update(stage, served[writer % served.length]!, i, revisions[i]!)
        }),
      )
    await updateAll(20)
    await client.sleep(COMMIT_MS)

    this.#members = members
    this.#takeCalls()
    const watched = hasReaders ? served.map((member) => watch(stage, member, Math.max(...revisions) + 1)) : []
    await Promise.all([updateAll(writers), ...watched])
    await client.sleep(COMMIT_MS)
    if (hasReaders) await list(stage, members[1]!)
    this.#members = []
    this.#costs['calls of all three'] = [this.#takeCalls()]
    assert(isLeader(members[0]!), 'the leader has changed')
  }

  /** Each timer, arrival and completed disk operation is a turn. */
  #countTurns(): () => void {
    const add = (): void => this.add('turns', 1)
    return patch(
      ProcessClock.prototype,
      'run',
      (original) =>
        function (this: ProcessClock, callback) {
          original.call(this, () => {
            add()
            callback()
          })
        },
    )
  }

  #countDisks(): () => void {
    const counted = (file: FileHandle): FileHandle => {
      const note = <T>(kind: 'writes' | 'reads', bytes: number, result: T): T => {
        this.add(`disk ${kind}`, 1)
        this.add(`disk ${kind}, bytes`, bytes)
        return result
      }
      const synced = (done: Promise<void>): Promise<void> => {
        this.add('syncs', 1)
        return done
      }
      return {
        ...file,
        write: (bytes, position) => note('writes', bytes.length, file.write(bytes, position)),
        writeDurably: (bytes, position) => note('writes', bytes.length, synced(file.writeDurably(bytes, position))),
        syncData: () => synced(file.syncData()),
        read: (position, length, scratch) => note('reads', length, file.read(position, length, scratch)),
        readNow: (target, position) => note('reads', target.length, file.readNow(target, position)),
      }
    }
    return patch(
      Disks.prototype,
      'mount',
      (original) =>
        function (this: Disks, clock) {
          const { fs, ...rest } = original.call(this, clock)
          return { ...rest, fs: { ...fs, open: (path, how) => fs.open(path, how).then(counted) } }
        },
    )
  }

  /** Counts messages at their source, as a check of the count on the wire. */
  #countEncodedMessages(): () => void {
    const add = (count: number): void => this.add('encoded messages', count)
    return patch(
      BatchWriter.prototype,
      'write',
      (original) =>
        function (this: BatchWriter, messages, seq) {
          add(messages.length)
          return original.call(this, messages, seq)
        },
    )
  }
}

const keyOf = (object: number): Buffer => Buffer.from(`/pods/${String(object).padStart(4, '0')}`)

/** Replaces an object by compare-and-swap, and returns its new revision. */
async function update({ client }: Stage, to: Machine, object: number, modRevision: number): Promise<number> {
  const key = keyOf(object)
  const request = messageOf(TxnRequest, {
    compare: [messageOf(Compare, { key, target: CompareTarget.MOD, modRevision })],
    success: [messageOf(RequestOp, { requestPut: messageOf(PutRequest, { key, value: VALUE }) })],
    failure: [messageOf(RequestOp, { requestRange: messageOf(RangeRequest, { key }) })],
  })
  const response = await client.call(to, KV.txn, request)
  if (typeof response === 'string') assert.fail(response)
  assert(response.succeeded)
  return response.header!.revision
}

async function watch({ client }: Stage, to: Machine, startRevision: number): Promise<void> {
  const createRequest = messageOf(WatchCreateRequest, { ...ALL, startRevision, prevKv: true })
  let count = 0
  await client.stream(
    to,
    WATCH.watch,
    messageOf(WatchRequest, { createRequest }),
    { patienceMs: 60_000 },
    ({ events }) => (count += events.length) < OBJECTS,
  )
  assert.equal(count, OBJECTS)
}

async function list({ client }: Stage, to: Machine): Promise<void> {
  for (let first = 0; first < OBJECTS; first += PAGE_KEYS) {
    const request = messageOf(RangeRequest, { ...ALL, key: keyOf(first), limit: PAGE_KEYS })
    const page = await client.call(to, KV.range, request)
    assert(typeof page !== 'string' && page.kvs.length === PAGE_KEYS)
  }
}
