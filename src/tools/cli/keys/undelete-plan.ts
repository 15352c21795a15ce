// Collects the Kubernetes objects that `quorate undelete` restores, each as it was before its deletion began.
//
// Kubernetes deletes in steps. It marks an object with deletionTimestamp, controllers take its finalizers, contents and
// dependents away and update the rest, and then the key is deleted. So the deletion of an object begins with its own
// mark, or earlier with the deletion of its namespace, its definition or an owner. Values are never edited: taking the
// mark out would not bring back what the controllers have removed.

import { type Key, type LeaseId, bytesOfKey, keyOf } from '../../../base/index.js'
import {
  Directory,
  type StoredObject,
  objectKey,
  readBinding,
  readMetadata,
  storedObjectOf,
} from '../../../kubernetes/index.js'
import type { mvccpb } from '../../../proto/index.js'
import { CommandFailed } from '../common/run.js'
import { inBatches } from './undelete-calls.js'
import type { Kinds, Owner } from './undelete-kinds.js'
import { type Ordered, parentsFirst } from './undelete-order.js'
import type { Source } from './undelete-sources.js'
import type { Spool, Spooled } from './undelete-spool.js'

/** Each takes about a kilobyte of memory, whatever its size. */
const OBJECTS_MAX = 500_000
const NONE: readonly never[] = []

/** The parts of a planned object that depend on its value. */
interface Version {
  /** Undefined if the value is encrypted. */
  readonly uid: string | undefined
  readonly references: readonly Owner[]
  readonly modRevision: number
  readonly valueBytes: number
  /** Undefined if nothing is to be written. */
  readonly value: Spooled | undefined
  /** Key of the volume of a bound claim. */
  readonly volume: Key | undefined
  readonly warning: string | undefined
}

export interface PlannedObject extends Ordered<PlannedObject> {
  readonly key: Key
  readonly root: Key
  /** Keys of its namespace and its definition. */
  readonly containerKeys: readonly Key[]
  readonly lease: LeaseId
  readonly deletedAt: number | undefined
  /** Revision that set its deletionTimestamp. */
  readonly markedAt: number | undefined
  /** Revision at which its deletion began; Infinity if that is later than the chosen point. */
  beganAt: number
  version: Version
  containers: readonly PlannedObject[]
  owners: readonly PlannedObject[]
  isRestored: boolean
}

/** Returns the last KeyValue without a mark, undefined if that is compacted, and the oldest known revision with one. */
export async function beforeMark(
  source: Pick<Source, 'at'>,
  last: mvccpb.KeyValue,
): Promise<{ kv: mvccpb.KeyValue | undefined; markedAt: number | undefined }> {
  let kv: mvccpb.KeyValue | undefined = last
  let markedAt: number | undefined
  while (kv !== undefined && readMetadata(kv.value)?.isDeleting === true) {
    markedAt = kv.modRevision
    kv = kv.version > 1 ? await source.at(kv.key, markedAt - 1) : undefined
  }
  return { kv, markedAt }
}

export class ObjectPlan {
  readonly objects = new Map<Key, PlannedObject>()
  readonly #source: Source
  readonly #kinds: Kinds
  readonly #spool: Spool | undefined

  /** Without `spool`, values are not kept. */
  constructor(source: Source, kinds: Kinds, spool: Spool | undefined) {
    this.#source = source
    this.#kinds = kinds
    this.#spool = spool
  }

  /** Plans an object whose last value is `last`, or returns why it cannot be restored. */
  async add(
    last: mvccpb.KeyValue,
    object: StoredObject,
    lease: LeaseId,
    deletedAt: number | undefined,
  ): Promise<'compacted' | 'encrypted' | undefined> {
    const { root, directory, namespace, definition, metadata } = object
    const isContainer = directory === Directory.namespaces || directory === Directory.definitions
    // With a mark, it would take everything in it along once more.
    if (metadata === undefined && isContainer && deletedAt !== undefined && last.version > 1) return 'encrypted'
    const { kv, markedAt } = await beforeMark(this.#source, last)
    if (kv === undefined) return 'compacted'
    if (this.objects.size >= OBJECTS_MAX)
      throw new CommandFailed(
        `more than ${OBJECTS_MAX} Kubernetes objects; choose fewer with --deleted-at or the prefix`,
      )
    this.#kinds.learn(object)
    const key = keyOf(kv.key)
    const namespaces = namespace === '' ? NONE : [`${root}${Directory.namespaces}${namespace}` as Key]
    this.objects.set(key, {
      key,
      root,
      directory,
      containerKeys: definition === undefined ? namespaces : [...namespaces, definition],
      lease,
      deletedAt,
      markedAt,
      beganAt: markedAt ?? deletedAt ?? Infinity,
      version: await this.#versionOf(kv, object),
      containers: NONE,
      owners: NONE,
      isRestored: false,
    })
    return undefined
  }

  /** Takes each object back to before the deletion of its parents began. Returns all of them, in key order. */
  async finish(): Promise<PlannedObject[]> {
    const objects = [...this.objects.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
    for (const object of objects) this.#link(object)
    for (const object of parentsFirst(objects, ({ containers, owners }) => [...containers, ...owners])) {
      // A namespace whose key was deleted without a mark has taken nothing along.
      for (const { markedAt = Infinity } of object.containers) object.beganAt = Math.min(object.beganAt, markedAt)
      for (const { beganAt } of object.owners) object.beganAt = Math.min(object.beganAt, beganAt)
    }
    const changed = objects.filter(({ version, beganAt }) => version.modRevision >= beganAt)
    await inBatches(changed, async (object) => {
      const earlier = await this.#source.at(bytesOfKey(object.key), object.beganAt - 1)
      const kv = earlier && (await beforeMark(this.#source, earlier)).kv
      const stored = kv && storedObjectOf(object.key, kv.value)
      if (kv !== undefined && stored !== undefined) object.version = await this.#versionOf(kv, stored)
    })
    if (changed.length > 0) for (const object of objects) this.#link(object)
    return objects
  }

  #link(object: PlannedObject): void {
    object.containers = object.containerKeys.flatMap((key) => this.objects.get(key) ?? NONE)
    object.owners = object.version.references.flatMap((owner) =>
      this.#kinds
        .keysOf(object.root, owner)
        .flatMap((key) => this.objects.get(key) ?? NONE)
        .filter(({ version: { uid = owner.uid } }) => uid === owner.uid),
    )
  }

  async #versionOf(
    { value, modRevision }: mvccpb.KeyValue,
    { root, directory, namespace }: StoredObject,
  ): Promise<Version> {
    const metadata = readMetadata(value)
    const binding = directory === Directory.claims || directory === Directory.volumes ? readBinding(value) : undefined
    const references: Owner[] =
      metadata?.ownerReferences.map(({ kind, name, uid }) => ({ kind, namespace, name, uid })) ?? []
    let warning =
      metadata === undefined ? 'it is encrypted: its owners and a mark for deletion cannot be seen' : undefined
    // Without its claim, such a volume is released and deleted like a dependent.
    if (binding?.isDeletedWithClaim === true && binding.claim.uid !== '') {
      references.push({ kind: 'PersistentVolumeClaim', ...binding.claim })
      warning = 'its reclaim policy is Delete, so its storage may be gone'
    }
    return {
      uid: metadata?.uid,
      references,
      modRevision,
      valueBytes: value.length,
      value: await this.#spool?.put(value),
      volume: binding?.volumeName ? objectKey(root, Directory.volumes, '', binding.volumeName) : undefined,
      warning,
    }
  }
}
