// `quorate undelete`: puts deleted keys back. Every transaction writes only if its keys do not exist. So nothing is
// overwritten, and an interrupted run can be repeated. Keys are written as they are read, each in a revision of its own.
// Only Kubernetes objects are collected first, because their order matters.

import { NO_LEASE, keyOf, quote } from '../../../base/index.js'
import { readMetadata, storedObjectOf } from '../../../kubernetes/index.js'
import { KEYS_FLAG } from '../common/encryption-keys.js'
import { type FlagValues, boolFlag, textFlag, uintFlag } from '../common/flags.js'
import { wantsJson } from '../common/format.js'
import { CommandFailed, badArguments } from '../common/run.js'
import { ESCAPED_FLAG, NoInspection, Session, keyArgument, keyCommand } from './session.js'
import { keyText, pluralText } from './text.js'
import { PatientCalls, inBatches, refusalOf } from './undelete-calls.js'
import { Kinds } from './undelete-kinds.js'
import { ObjectWriter, replacementWarning } from './undelete-objects.js'
import { ObjectPlan, beforeMark } from './undelete-plan.js'
import { Report, type Result } from './undelete-report.js'
import {
  type ChosenKeys,
  type Deletions,
  type FormerKey,
  type Source,
  archiveSource,
  isWithin,
  keysAt,
  memberSource,
  snapshotSource,
} from './undelete-sources.js'
import { Spool } from './undelete-spool.js'

const KUBERNETES_ROOT = '/registry/'

export const undelete = keyCommand('undelete', {
  usage: '<key> [--prefix] [--apply] [flags]',
  summary: 'Brings deleted keys back, from history, a snapshot file or an archive',
  details:
    'Without --apply it only shows what it would do. It never overwrites a key that exists.\n' +
    'By default, deleted keys get their last value. With --to-revision, --to-time or --snapshot, the keys that existed\n' +
    'then get the value that they had. Kubernetes objects come back as they were before their deletion began.',
  hasAllVariables: true,
  flags: [
    boolFlag('prefix', 'all keys with this prefix'),
    boolFlag('apply', 'write the keys'),
    boolFlag('with-lease', 'also restore keys whose lease is alive, with that lease'),
    boolFlag('without-lease', 'like --with-lease, and restore the others without a lease'),
    textFlag('deleted-at', '', 'only keys deleted at this revision, or within FIRST-LAST'),
    uintFlag('to-revision', '0', 'restore the keys that existed at this revision'),
    textFlag('to-time', '', 'restore the keys that existed at this time; needs --from'),
    textFlag('snapshot', '', 'take the keys from this snapshot file'),
    textFlag('from', '', 'directory of an archive, or s3://bucket/prefix'),
    textFlag('span', '', 'use only this span of "backup list"'),
    KEYS_FLAG,
    ESCAPED_FLAG,
  ],
  run: async (flags, args) => {
    if (args.length !== 1) throw badArguments('undelete needs one key, or one prefix with --prefix')
    const report = new Report(flags.isOn('apply'), wantsJson(flags))
    const selection = { key: keyArgument(flags, args[0]!), isPrefix: flags.isOn('prefix') }
    if (selection.key.length === 0 && !selection.isPrefix) throw badArguments('the key is empty')
    const when = whenOf(flags)
    const archive = flags.isGiven('from') ? await archiveOf(flags, selection) : undefined
    const calls = new PatientCalls(await Session.open(flags))
    const restore = (source: Source): Promise<void> => new Restorer(flags, calls, source, report).run(selection)
    try {
      if (archive !== undefined) await restore(archive)
      else if (flags.isGiven('snapshot')) {
        const { readSnapshotFile } = await import('../common/snapshot-file.js')
        await readSnapshotFile(flags.text('snapshot'), 2, async (file, endProgress) => {
          const source = await snapshotSource(file, selection, when)
          endProgress()
          await restore(source)
        })
      } else await restore(memberSource(calls, selection, when))
    } catch (error) {
      if (error instanceof NoInspection) throw new CommandFailed(`${error.message}; --to-revision works with all`)
      if (flags.isOn('apply'))
        process.stderr.write(`Stopped after ${pluralText(report.restored, 'key')}. The command can be repeated.\n`)
      throw error
    }
    if (report.isEmpty) throw new CommandFailed(notFound(flags, selection))
    await report.end()
  },
})

/** Returns the chosen deletions, or the revision whose keys are chosen. */
function whenOf(flags: FlagValues): Deletions | number {
  const revision = flags.count('to-revision')
  const hasPoint = revision > 0 || flags.isGiven('to-time')
  if (flags.isGiven('deleted-at') && (hasPoint || flags.isGiven('from')))
    throw badArguments('--deleted-at excludes --to-revision, --to-time and --from')
  if (flags.isGiven('snapshot') && flags.isGiven('from')) throw badArguments('only one of --snapshot and --from')
  if (!flags.isGiven('from') && (flags.isGiven('to-time') || flags.isGiven('span')))
    throw badArguments('--to-time and --span need --from')
  if (!flags.isGiven('deleted-at'))
    return hasPoint || flags.isGiven('snapshot') ? revision : { first: 0, last: Infinity }
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(flags.text('deleted-at')) ?? []
  if (first === undefined || Number(first) > Number(last))
    throw badArguments(`--deleted-at is ${quote(flags.text('deleted-at'))}, but must be a revision or FIRST-LAST`)
  return { first: Number(first), last: Number(last) }
}

async function archiveOf(flags: FlagValues, selection: ChosenKeys): Promise<Source> {
  const target = (await import('../backup/recovery-target.js')).targetOf(flags)
  if (target.kind === 'newest') throw badArguments('--from needs --to-revision or --to-time, before the deletion')
  return archiveSource(flags, selection, target)
}

function notFound(flags: FlagValues, { key, isPrefix }: ChosenKeys): string {
  const what = isPrefix ? `key with the prefix ${keyText(key)}` : `key ${keyText(key)}`
  if (flags.count('to-revision') > 0 || flags.isGiven('to-time')) return `there was no ${what} at that point`
  if (!flags.isGiven('snapshot'))
    return `the history has no such deletion of a ${what}; after a compaction, use --from with an archive, or --snapshot`
  if (flags.isGiven('deleted-at')) return `the snapshot has no such deletion of a ${what}`
  return `the snapshot has no ${what}; if it was saved after the deletion, add --to-revision or --deleted-at`
}

class Restorer {
  readonly #calls: PatientCalls
  readonly #source: Source
  readonly #report: Report
  readonly #applies: boolean
  readonly #keepsLeases: boolean
  readonly #dropsLeases: boolean
  readonly #spool: Spool | undefined
  readonly #kinds: Kinds
  readonly #plan: ObjectPlan

  constructor(flags: FlagValues, calls: PatientCalls, source: Source, report: Report) {
    this.#calls = calls
    this.#source = source
    this.#report = report
    this.#applies = flags.isOn('apply')
    this.#dropsLeases = flags.isOn('without-lease')
    this.#keepsLeases = this.#dropsLeases || flags.isOn('with-lease')
    this.#spool = this.#applies ? new Spool() : undefined
    this.#kinds = new Kinds(calls)
    this.#plan = new ObjectPlan(source, this.#kinds, this.#spool)
  }

  async run(selection: ChosenKeys): Promise<void> {
    const { deletions } = this.#source
    const [calls, report, plan, spool] = [this.#calls, this.#report, this.#plan, this.#spool]
    try {
      for await (const batch of this.#source.keys) await inBatches(batch, (former) => this.#take(former), report.flush)
      if (deletions !== undefined && (plan.objects.size > 0 || keyOf(selection.key).startsWith(KUBERNETES_ROOT)))
        await this.#reportTerminating(selection, deletions)
      await new ObjectWriter({ calls, kinds: this.#kinds, plan, report, spool, dropsLeases: this.#dropsLeases }).run()
    } finally {
      await spool?.close()
    }
  }

  async #take(former: FormerKey): Promise<void> {
    const { key, deletedAt } = former
    const result = await this.#restoreOrPlan(former).catch((error: unknown) => {
      const reason = refusalOf(error)
      if (reason === undefined) throw error
      return { outcome: 'refused', reason } as const
    })
    if (result !== undefined) this.#report.add({ key, deletedAt, ...result })
  }

  /** Returns undefined for an object that is now in the plan. */
  async #restoreOrPlan(former: FormerKey): Promise<Omit<Result, 'key'> | undefined> {
    const { key, deletedAt } = former
    const kv = await former.read()
    if (kv === undefined) return { outcome: 'compacted' }
    const valueBytes = kv.value.length
    const object = storedObjectOf(keyOf(key), kv.value)
    const mayExist = this.#source.deletions === undefined
    if (mayExist && object === undefined) {
      if ((await this.#calls.range({ key, countOnly: true })).count > 0) return { outcome: 'exists', valueBytes }
    } else if (mayExist && object !== undefined) {
      const now = await this.#calls.get(key)
      const { isDeleting = false, uid } = (now && readMetadata(now.value)) ?? {}
      const warning = replacementWarning(object.directory, object.metadata?.uid, uid)
      if (now !== undefined) return { outcome: isDeleting ? 'terminating' : 'exists', valueBytes, warning }
    }
    const isAlive = kv.lease !== NO_LEASE && (await this.#calls.isAlive(kv.lease))
    if (isAlive && !this.#keepsLeases) return { outcome: 'leased', valueBytes }
    if (kv.lease !== NO_LEASE && !isAlive && !this.#dropsLeases) return { outcome: 'lease-ended', valueBytes }
    const lease = isAlive ? kv.lease : NO_LEASE
    if (object !== undefined) {
      const outcome = await this.#plan.add(kv, object, lease, deletedAt)
      return outcome && { outcome, valueBytes }
    }
    const outcome = this.#applies
      ? await this.#calls.create({ key, value: kv.value, lease }, this.#dropsLeases)
      : 'restore'
    return { outcome, valueBytes }
  }

  /** Names the objects whose deletion Kubernetes has begun. They still exist, so they are not overwritten. */
  async #reportTerminating(selection: ChosenKeys, deletions: Deletions): Promise<void> {
    const check = async (present: FormerKey): Promise<void> => {
      const last = (await present.read())!
      if (storedObjectOf(keyOf(last.key), last.value)?.metadata?.isDeleting !== true) return
      const { kv, markedAt } = await beforeMark(this.#source, last)
      // A deletion that began before the last compaction is no part of the history.
      if (!selection.isPrefix || (kv !== undefined && isWithin(deletions, markedAt!)))
        this.#report.add({ key: last.key, outcome: 'terminating', valueBytes: last.value.length })
    }
    try {
      for await (const batch of keysAt(this.#calls, selection, 0)) await inBatches(batch, check, this.#report.flush)
    } catch (error) {
      const reason = refusalOf(error)
      if (reason === undefined) throw error
      process.stderr.write(`Warning: cannot look for objects that Kubernetes is still deleting: ${reason}\n`)
    }
  }
}
