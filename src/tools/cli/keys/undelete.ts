// `quorate undelete`: puts deleted keys back. Each key is a transaction of its own, which writes only if the key does not
// exist. So nothing is overwritten, every key gets a revision of its own, and an interrupted run can be repeated.

import { type LeaseId, NO_LEASE, quote } from '../../../base/index.js'
import { callFailure } from '../../../client/index.js'
import { errors, etcdserverpb as pb, messageOf, type mvccpb } from '../../../proto/index.js'
import { KEYS_FLAG } from '../common/encryption-keys.js'
import { type FlagValues, boolFlag, textFlag, uintFlag } from '../common/flags.js'
import { wantsJson } from '../common/format.js'
import { CommandFailed, badArguments } from '../common/run.js'
import { bytesText } from '../common/status-text.js'
import { ESCAPED_FLAG, NoInspection, Session, keyArgument, keyCommand, print } from './session.js'
import { keyText, pluralText } from './text.js'
import {
  type FormerKey,
  type FormerKeys,
  type ChosenKeys,
  archivedKeys,
  deletedKeys,
  keysAt,
} from './undelete-sources.js'

const { KVService, LeaseService } = pb
const IN_FLIGHT = 32
const DELETIONS_SHOWN = 5

/** Why a key is skipped, by the outcome in JSON. */
const SKIPS = {
  exists: 'exists',
  'lease-ended': 'its lease has ended; --without-lease restores it',
  compacted: 'its value is compacted; --from restores it from an archive',
} as const

type Outcome = 'restore' | keyof typeof SKIPS

interface Result {
  readonly key: string
  readonly outcome: Outcome
  readonly valueBytes: number | undefined
  readonly deletedAt: number | undefined
}

export const undelete = keyCommand('undelete', {
  usage: '<key> [--prefix] [--apply] [flags]',
  summary: 'Brings deleted keys back, from history or an archive',
  details:
    'Without --apply it only shows what it would do. It never overwrites a key that exists.\n' +
    'By default, deleted keys get their last value. With --to-revision or --to-time, the keys that existed then get\n' +
    'the value that they had.',
  flags: [
    boolFlag('prefix', 'all keys with this prefix'),
    boolFlag('apply', 'write the keys'),
    boolFlag('without-lease', 'also restore keys whose lease has ended, without a lease'),
    textFlag('deleted-at', '', 'only keys deleted at this revision, or within FIRST-LAST'),
    uintFlag('to-revision', '0', 'restore the keys that existed at this revision'),
    textFlag('to-time', '', 'restore the keys that existed at this time; needs --from'),
    textFlag('from', '', 'directory of an archive, or s3://bucket/prefix'),
    textFlag('span', '', 'use only this span of "backup list"'),
    KEYS_FLAG,
    ESCAPED_FLAG,
  ],
  run: async (flags, args) => {
    if (args.length !== 1) throw badArguments('undelete needs one key, or one prefix with --prefix')
    const isJson = wantsJson(flags)
    const selection = { key: keyArgument(flags, args[0]!), isPrefix: flags.isOn('prefix') }
    if (selection.key.length === 0 && !selection.isPrefix) throw badArguments('the key is empty')
    const source = await sourceOf(flags, selection)
    const session = await Session.open(flags)
    const restorer = new Restorer(session, flags.isOn('apply'), flags.isOn('without-lease'))
    const summary = new Summary(flags.isOn('apply'))
    try {
      for await (const batch of source(session)) {
        for (let i = 0; i < batch.length; i += IN_FLIGHT) {
          const settled = await Promise.allSettled(
            batch.slice(i, i + IN_FLIGHT).map((former) => restorer.restore(former)),
          )
          const results = settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
          const lines = results.map((result) => summary.add(result))
          await print(isJson ? results.map((result) => `${JSON.stringify(result)}\n`).join('') : lines.join(''))
          for (const one of settled) if (one.status === 'rejected') throw one.reason
        }
      }
    } catch (error) {
      if (error instanceof NoInspection) throw new CommandFailed(`${error.message}; --to-revision works with all`)
      if (flags.isOn('apply'))
        process.stderr.write(`Stopped after ${pluralText(summary.restored, 'key')}. The command can be repeated.\n`)
      throw error
    }
    if (summary.isEmpty) throw new CommandFailed(notFound(flags, selection))
    if (!isJson) await print(summary.text())
  },
})

async function sourceOf(flags: FlagValues, selection: ChosenKeys): Promise<(session: Session) => FormerKeys> {
  const revision = flags.count('to-revision')
  const hasPoint = revision > 0 || flags.isGiven('to-time')
  if (flags.isGiven('deleted-at') && (hasPoint || flags.isGiven('from')))
    throw badArguments('--deleted-at excludes --to-revision, --to-time and --from')
  if (flags.isGiven('from')) {
    const target = (await import('../backup/recovery-target.js')).targetOf(flags)
    if (target.kind === 'newest') throw badArguments('--from needs --to-revision or --to-time, before the deletion')
    return () => archivedKeys(flags, selection, target)
  }
  if (flags.isGiven('to-time') || flags.isGiven('span')) throw badArguments('--to-time and --span need --from')
  if (hasPoint) return (session) => keysAt(session, selection, revision)
  if (!flags.isGiven('deleted-at')) return (session) => deletedKeys(session, selection, 0, Infinity)
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(flags.text('deleted-at')) ?? []
  if (first === undefined || Number(first) > Number(last))
    throw badArguments(`--deleted-at is ${quote(flags.text('deleted-at'))}, but must be a revision or FIRST-LAST`)
  return (session) => deletedKeys(session, selection, Number(first), Number(last))
}

function notFound(flags: FlagValues, { key, isPrefix }: ChosenKeys): string {
  const what = isPrefix ? `key with the prefix ${keyText(key)}` : `key ${keyText(key)}`
  if (flags.count('to-revision') > 0 || flags.isGiven('to-time')) return `there was no ${what} at that point`
  return `the history has no such deletion of a ${what}; after a compaction, use --from with an archive`
}

class Restorer {
  readonly #session: Session
  readonly #applies: boolean
  readonly #dropsLeases: boolean
  readonly #aliveLeases = new Map<LeaseId, Promise<boolean>>()

  constructor(session: Session, applies: boolean, dropsLeases: boolean) {
    this.#session = session
    this.#applies = applies
    this.#dropsLeases = dropsLeases
  }

  async restore(former: FormerKey): Promise<Result> {
    const { key, deletedAt } = former
    const kv = await former.read()
    const exists = deletedAt === undefined && (await this.#session.range({ key, countOnly: true })).count > 0
    const outcome = exists ? 'exists' : kv === undefined ? 'compacted' : await this.#write(kv)
    return { key: keyText(key), outcome, valueBytes: kv?.value.length, deletedAt }
  }

  async #write(kv: mvccpb.KeyValue): Promise<Outcome> {
    const hasLease = kv.lease !== NO_LEASE && (await this.#isAlive(kv.lease))
    if (kv.lease !== NO_LEASE && !hasLease && !this.#dropsLeases) return 'lease-ended'
    if (!this.#applies) return 'restore'
    const { key, value } = kv
    const requestPut = messageOf(pb.PutRequest, { key, value, lease: hasLease ? kv.lease : NO_LEASE })
    const txn = new pb.TxnRequest()
    txn.compare = [messageOf(pb.Compare, { key, target: pb.CompareTarget.CREATE, createRevision: 0 })]
    txn.success = [messageOf(pb.RequestOp, { requestPut })]
    try {
      return (await this.#session.call(KVService, KVService.methods.txn, txn)).succeeded ? 'restore' : 'exists'
    } catch (error) {
      if (!hasLease || callFailure(error)?.details !== errors.leaseNotFound.message) throw error
      this.#aliveLeases.set(kv.lease, Promise.resolve(false))
      return this.#write(kv)
    }
  }

  #isAlive(id: LeaseId): Promise<boolean> {
    const request = messageOf(pb.LeaseTimeToLiveRequest, { id })
    const ask = async (): Promise<boolean> =>
      (await this.#session.call(LeaseService, LeaseService.methods.leaseTimeToLive, request)).ttl >= 0
    if (!this.#aliveLeases.has(id)) this.#aliveLeases.set(id, ask())
    return this.#aliveLeases.get(id)!
  }
}

class Summary {
  restored = 0
  readonly #applies: boolean
  #bytes = 0
  #skipped = 0
  /** Number of restored keys by the revision of their deletion. */
  readonly #deletions = new Map<number, number>()

  constructor(applies: boolean) {
    this.#applies = applies
  }

  get isEmpty(): boolean {
    return this.restored + this.#skipped === 0
  }

  /** Counts a result, and returns its line. */
  add({ key, outcome, valueBytes = 0, deletedAt }: Result): string {
    if (outcome !== 'restore') {
      this.#skipped++
      return `skip ${key} (${SKIPS[outcome]})\n`
    }
    this.restored++
    this.#bytes += valueBytes
    if (deletedAt !== undefined) this.#deletions.set(deletedAt, (this.#deletions.get(deletedAt) ?? 0) + 1)
    return `restore ${key} (${bytesText(valueBytes)}${deletedAt === undefined ? '' : `, deleted at revision ${deletedAt}`})\n`
  }

  text(): string {
    const keys = `${pluralText(this.restored, 'key')} (${bytesText(this.#bytes)})`
    const skipped = this.#skipped === 0 ? '' : `, ${this.#applies ? 'skipped' : 'skip'} ${this.#skipped}`
    if (this.#applies) return `Restored ${keys}${skipped}.\n`
    const largest = [...this.#deletions]
      .sort(([a, aKeys], [b, bKeys]) => bKeys - aKeys || b - a)
      .slice(0, DELETIONS_SHOWN)
    const choices = largest.map(([revision, count]) => `  --deleted-at ${revision}   ${pluralText(count, 'key')}\n`)
    const several =
      this.#deletions.size > 1
        ? `The keys are of ${this.#deletions.size} deletions. The largest:\n${choices.join('')}`
        : ''
    return `${several}Would restore ${keys}${skipped}. Nothing was written${this.restored > 0 ? ': add --apply' : ''}.\n`
  }
}
