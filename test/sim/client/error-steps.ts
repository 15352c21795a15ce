// Gives each error of etcd's catalogue, once, to each step of `lead`, a lock, a watch, a map and a lease. Runs as a
// worker thread, for the reason in `sweep.ts`, and posts the unexpected outcomes of each step.

import { parentPort } from 'node:worker_threads'
import { etcdErrorFromCode } from '#src/client/index.ts'
import { errors } from '#src/proto/index.ts'
import { type Program, type Stage, onStage } from './stage.ts'

type Name = keyof typeof errors
const ALL = Object.keys(errors) as Name[]
const withCode = (...codes: number[]): Name[] => ALL.filter((name) => codes.includes(errors[name].code))

/** A single call is repeated after these. */
const CALL: Name[] = [...withCode(14), 'proposalDropped']
const OUTAGE: Name[] = [...CALL, 'deadlineExceeded', 'invalidAuthToken', 'authRevisionOld', 'notPrimaryLessor']
const SHUT_OUT: Name[] = ['notSupportedForLearner', 'notCapable', 'authFailed', 'noPasswordUser', 'userNameEmpty']
const OPENING = [...OUTAGE, ...withCode(1, 2, 8).filter((name) => !SHUT_OUT.includes(name))]
const STARTED = [...OPENING, ...SHUT_OUT]
const PATIENT: Name[] = [...STARTED, 'permissionDenied']
const OUT_OF_RANGE = withCode(11)
const HISTORY: Name[] = ['compacted', 'futureRevision', 'corrupt']
const NEW_CAMPAIGN = [...HISTORY, ...withCode(5)]

const errorOf = (name: Name): Error => etcdErrorFromCode(errors[name].code, errors[name].message)

interface Operation {
  /** Resolves if the operation has gone on. */
  readonly play: (stage: Stage, program: Program, key: string) => Promise<unknown>
  /** Errors that pass, by step: a method, the number of its call, and for a stream the number of its response. */
  readonly steps: Readonly<Record<string, readonly Name[]>>
  /** An earlier step that fails, so that the later ones are reached. */
  readonly prelude?: readonly [string, Name]
}

const watch: Operation['play'] = async ({ admin, timeline }, { client }, key) => {
  const changes = client.watch(key)
  await changes.ready
  await timeline.sleep(100)
  await admin.put(key, '')
  await changes.next()
}

const map: Operation['play'] = async ({ admin, timeline }, { client }, key) => {
  const pairs = await client.follow(key)
  await admin.put(key, '')
  await timeline.until(() => pairs.has(key) || pairs.signal.aborted, Infinity)
  await timeline.sleep(500)
  pairs.signal.throwIfAborted()
}

/** Takes the turn first, and gives it up after a second. */
const rival = async ({ admin, timeline }: Stage, key: string): Promise<void> => {
  await admin.put(`${key}/rival`, '', { ttl: 600 })
  timeline.after(1000, () => void admin.delete(`${key}/rival`))
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  lead: {
    play: async (stage, { client }, key) => {
      await rival(stage, key)
      let runs = 0
      return client.lead(key, async (leadership) => {
        if (++runs > 1) return
        await stage.timeline.sleep(1500)
        await stage.admin.delete(leadership.key)
        await leadership.ended()
      })
    },
    steps: {
      'LeaseGrant 1': [...OPENING, ...NEW_CAMPAIGN],
      'Txn 1': [...OPENING, ...NEW_CAMPAIGN],
      'Txn 2': [...OPENING, ...NEW_CAMPAIGN],
      'Watch 1': [...PATIENT, ...NEW_CAMPAIGN, ...OUT_OF_RANGE],
      'Txn 3': [...PATIENT, ...NEW_CAMPAIGN],
      'Watch 2': ALL,
      'LeaseKeepAlive 1': ALL,
      'LeaseRevoke 1': ALL,
      'LeaseGrant 2': [...PATIENT, ...NEW_CAMPAIGN],
      'Txn 4': [...PATIENT, ...NEW_CAMPAIGN],
      'Txn 5': [...PATIENT, ...NEW_CAMPAIGN],
    },
  },
  'lead after a failed campaign': {
    play: (_, { client }, key) => client.lead(key, () => undefined),
    prelude: ['LeaseGrant 1', 'deadlineExceeded'],
    steps: { 'LeaseGrant 2': [...STARTED, ...NEW_CAMPAIGN] },
  },
  'the work of lead': {
    play: (_, { client }, key) => client.lead(key, () => client.put(key, '')),
    steps: { 'Put 1': [...OUTAGE, ...SHUT_OUT] },
  },
  lock: {
    play: async (stage, { client }, key) => {
      await rival(stage, key)
      const lock = await client.lock(key)
      await stage.timeline.sleep(500)
      lock.signal.throwIfAborted()
    },
    steps: {
      'LeaseGrant 1': CALL,
      'Txn 1': OUTAGE,
      'Txn 2': OUTAGE,
      'Watch 1': [...PATIENT, ...OUT_OF_RANGE],
      'Txn 3': PATIENT,
      'Watch 2': [...PATIENT, ...OUT_OF_RANGE],
    },
  },
  watch: { play: watch, steps: { 'Watch 1': OPENING, 'Watch 1 2': STARTED } },
  'a watch after a failure': { play: watch, prelude: ['Watch 1', 'stopped'], steps: { 'Watch 2': STARTED } },
  map: { play: map, steps: { 'Range 1': [...CALL, ...HISTORY], 'Watch 1': [...PATIENT, ...HISTORY] } },
  'a map after a compaction': {
    play: map,
    prelude: ['Watch 1', 'compacted'],
    steps: { 'Range 2': [...PATIENT, ...HISTORY] },
  },
  lease: {
    play: async ({ timeline }, { client }) => {
      const lease = await client.lease(3)
      await timeline.sleep(4500)
      lease.signal.throwIfAborted()
    },
    steps: { 'LeaseKeepAlive 1': ALL, 'LeaseKeepAlive 1 2': ALL },
  },
  'a renewal by hand': {
    play: async (_, { client }) => (await client.lease(60, { keepAlive: false })).renew(),
    steps: { 'LeaseKeepAlive 1': OUTAGE },
  },
}

const outcomeOf = async (stage: Stage, { play, prelude }: Operation, step: string, name: Name): Promise<string> => {
  const program = stage.program()
  const planned = new Map([[step, name], ...(prelude === undefined ? [] : [prelude])])
  program.before = (method, nth, responses) => {
    const at = `${method} ${nth}${responses > 0 ? ` ${responses}` : ''}`
    const error = planned.get(at)
    if (planned.delete(at)) throw errorOf(error!)
  }
  const outcome = await play(stage, program, `${step} ${name};`).then(
    () => 'goes on',
    ({ message }: Error) => (message.includes(errors[name].message) ? 'ends' : message),
  )
  await program.client.close({ revokeLeases: true })
  return planned.size > 0 ? 'the step is not reached' : outcome
}

Error.stackTraceLimit = 0
const wrong = new Map<string, string[]>()
for (const [title, operation] of Object.entries(OPERATIONS)) {
  for (const [step, passing] of Object.entries(operation.steps)) {
    await onStage(async (stage) => {
      const outcomes = await Promise.all(ALL.map((name) => outcomeOf(stage, operation, step, name)))
      const isExpected = (name: Name, i: number): boolean =>
        outcomes[i] === (passing.includes(name) ? 'goes on' : 'ends')
      wrong.set(
        `${title}: ${step}`,
        ALL.flatMap((name, i) => (isExpected(name, i) ? [] : [`${name}: ${outcomes[i]}`])),
      )
    })
  }
}
parentPort!.postMessage(wrong)
