// Writes planned Kubernetes objects, each only if Kubernetes has no reason to delete it again, and checks that they stay.

import { setTimeout as delay } from 'node:timers/promises'
import { type Key, bytesOfKey } from '../../../base/index.js'
import { Directory, readBinding, readMetadata } from '../../../kubernetes/index.js'
import { plainText } from '../common/format.js'
import { keyText } from './text.js'
import { type PatientCalls, type Put, inBatches, refusalOf } from './undelete-calls.js'
import type { Kinds } from './undelete-kinds.js'
import { stagesOf } from './undelete-order.js'
import type { ObjectPlan, PlannedObject } from './undelete-plan.js'
import type { Outcome, Report } from './undelete-report.js'
import type { Spool } from './undelete-spool.js'

/** Within the defaults of --max-txn-ops and --max-request-bytes. */
const GROUP_KEYS_MAX = 128
const GROUP_BYTES_MAX = 1024 * 1024
/** Time for the controllers to see what was written. */
const SETTLE_MS = 1000
const LOOKUPS_MAX = 10_000
/** Directories of dependents that their controllers replace at will. */
const REPLACEABLE: ReadonlySet<string> = new Set(['pods/', 'endpointslices/'])

/** An object that exists. The uids of encrypted ones are unknown. */
interface Present {
  readonly uid: string | undefined
  readonly isDeleting: boolean
  readonly claimUid: string | undefined
}

export interface ObjectWriterParts {
  readonly calls: PatientCalls
  readonly kinds: Kinds
  readonly plan: ObjectPlan
  readonly report: Report
  /** Undefined if nothing is to be written. */
  readonly spool: Spool | undefined
  readonly dropsLeases: boolean
}

export class ObjectWriter {
  readonly #parts: ObjectWriterParts
  /** Recent reads of parents, which many objects share. */
  readonly #lookups = new Map<Key, Promise<Present | undefined>>()

  constructor(parts: ObjectWriterParts) {
    this.#parts = parts
  }

  async run(): Promise<void> {
    const { plan, report, spool } = this.#parts
    const objects = await plan.finish()
    for (const groups of stagesOf(objects)) {
      const hasNewOwner = groups.some(([leader]) => leader!.owners.some(({ isRestored }) => isRestored))
      if (spool !== undefined && hasNewOwner) await delay(SETTLE_MS)
      this.#lookups.clear()
      await inBatches(groups, (group) => this.#restoreGroup(group), report.flush)
    }
    const lasting = objects.filter(
      ({ isRestored, directory, version }) =>
        isRestored && !(REPLACEABLE.has(directory) && version.references.length > 0),
    )
    if (spool === undefined || lasting.length === 0) return
    await delay(SETTLE_MS)
    await inBatches(lasting, async ({ key, version }) => {
      const now = await this.#read(key)
      if (now === undefined || now.isDeleting || now.uid !== version.uid) report.addLoss(bytesOfKey(key))
    })
  }

  async #restoreGroup(group: readonly PlannedObject[]): Promise<void> {
    const { calls, spool } = this.#parts
    const together = spool === undefined || group.length === 1 ? [] : await this.#fitting(group)
    if (together.length > 1 && (await calls.createAll(await Promise.all(together.map((one) => this.#putOf(one))))))
      for (const object of together) object.isRestored = true
    for (const object of group) {
      try {
        await this.#restore(object)
      } catch (error) {
        const reason = refusalOf(error)
        if (reason === undefined) throw error
        this.#report(
          object,
          object.isRestored ? 'restore' : 'refused',
          object.isRestored ? { warning: reason } : { reason },
        )
      }
    }
  }

  /** Returns the leader of a group with those that can be written in its transaction. */
  async #fitting(group: readonly PlannedObject[]): Promise<PlannedObject[]> {
    const fitting: PlannedObject[] = []
    let bytes = 0
    try {
      for (const object of group) {
        const objectBytes = 2 * object.key.length + object.version.valueBytes
        const fits = fitting.length < GROUP_KEYS_MAX && (fitting.length === 0 || bytes + objectBytes <= GROUP_BYTES_MAX)
        if (fits && (await this.#obstacleOf(object, fitting[0])) === undefined && !(await this.#read(object.key))) {
          fitting.push(object)
          bytes += objectBytes
        } else if (fitting.length === 0) break
      }
    } catch (error) {
      // The object is tried alone, and reported then.
      if (refusalOf(error) === undefined) throw error
    }
    return fitting
  }

  async #restore(object: PlannedObject): Promise<void> {
    const { calls, spool, dropsLeases } = this.#parts
    if (!object.isRestored) {
      const reason = await this.#obstacleOf(object)
      if (reason !== undefined) return this.#report(object, 'needs-parent', { reason })
      const outcome = spool === undefined ? 'restore' : await calls.create(await this.#putOf(object), dropsLeases)
      if (outcome !== 'restore') {
        const now = outcome === 'exists' ? await this.#read(object.key) : undefined
        if (now?.isDeleting === true) return this.#report(object, 'terminating', {})
        return this.#report(object, outcome, {
          warning: replacementWarning(object.directory, object.version.uid, now?.uid),
        })
      }
      object.isRestored = true
    }
    this.#report(object, 'restore', { warning: await this.#warningOf(object) })
  }

  /** Returns why an object would not stay. `leader` is written with it. */
  async #obstacleOf(
    { root, containerKeys, version }: PlannedObject,
    leader?: PlannedObject,
  ): Promise<string | undefined> {
    const { kinds } = this.#parts
    for (const key of containerKeys) {
      const found = await this.#lookUp(key, leader)
      if (found === undefined) return `${keyText(bytesOfKey(key))} does not exist; restore or create it`
      if (found.isDeleting)
        return `${keyText(bytesOfKey(key))} is still being deleted; save a snapshot now, and try again once it is gone`
    }
    let obstacle: string | undefined
    // The garbage collector spares an object as long as one of its owners exists.
    for (const isExplored of [false, true]) {
      for (const owner of version.references) {
        if (isExplored) await kinds.explore(root)
        let state = 'does not exist; restore it too'
        for (const key of kinds.keysOf(root, owner)) {
          const found = await this.#lookUp(key, leader)
          if (found === undefined) continue
          if ((found.uid ?? owner.uid) !== owner.uid) state = 'was replaced by another one with its name'
          else if (found.isDeleting) state = 'is still being deleted'
          else return undefined
        }
        obstacle = `its owner ${plainText(`${owner.kind} ${owner.name}`)} ${state}`
      }
    }
    return obstacle
  }

  async #warningOf({ directory, deletedAt, markedAt, version }: PlannedObject): Promise<string | undefined> {
    if (directory === Directory.namespaces && deletedAt === undefined && markedAt !== undefined)
      return `it was being deleted at that point, so contents may be missing; use --to-revision ${markedAt - 1}`
    if (version.volume === undefined || this.#parts.plan.objects.has(version.volume)) return version.warning
    const volume = await this.#read(version.volume)
    const name = `its volume ${keyText(bytesOfKey(version.volume))}`
    if (volume === undefined) return `${name} does not exist`
    if (volume.isDeleting) return `${name} is being deleted`
    return volume.claimUid && volume.claimUid !== version.uid ? `${name} is bound to another claim` : version.warning
  }

  #report(object: PlannedObject, outcome: Outcome, texts: { reason?: string; warning?: string | undefined }): void {
    const { report } = this.#parts
    const { directory, deletedAt, markedAt, version } = object
    const key = bytesOfKey(object.key)
    report.add({ key, outcome, valueBytes: version.valueBytes, deletedAt, ...texts })
    if (directory === Directory.namespaces && markedAt !== undefined && deletedAt !== undefined)
      report.addNamespace(key, markedAt, deletedAt)
  }

  async #putOf({ key, version, lease }: PlannedObject): Promise<Put> {
    return { key: bytesOfKey(key), value: await this.#parts.spool!.get(version.value!), lease }
  }

  #lookUp(key: Key, leader: PlannedObject | undefined): Promise<Present | undefined> {
    const planned = this.#parts.plan.objects.get(key)
    if (planned !== undefined && (planned.isRestored || planned === leader))
      return Promise.resolve({ uid: planned.version.uid, isDeleting: false, claimUid: undefined })
    if (this.#lookups.size >= LOOKUPS_MAX) this.#lookups.clear()
    if (!this.#lookups.has(key)) this.#lookups.set(key, this.#read(key))
    return this.#lookups.get(key)!
  }

  async #read(key: Key): Promise<Present | undefined> {
    const kv = await this.#parts.calls.get(bytesOfKey(key))
    if (kv === undefined) return undefined
    const metadata = readMetadata(kv.value)
    const claimUid = metadata?.kind === 'PersistentVolume' ? readBinding(kv.value)?.claim.uid : undefined
    return { uid: metadata?.uid, isDeleting: metadata?.isDeleting === true, claimUid }
  }
}

/** Most objects are as good when they are made anew, but a new claim has none of the data. */
export const replacementWarning = (
  directory: string,
  uid: string | undefined,
  uidNow: string | undefined,
): string | undefined =>
  directory === Directory.claims && uidNow !== undefined && uidNow !== uid
    ? 'a new claim has taken its name'
    : undefined
