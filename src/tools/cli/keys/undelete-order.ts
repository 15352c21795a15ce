// The order in which `quorate undelete` writes Kubernetes objects while the controllers run.
//
// The garbage collector deletes an object that it sees before its owner. But a controller that sees an owner before its
// dependents makes new ones under the same names: a StatefulSet gets empty claims. So an owner and its direct
// dependents are written in one transaction.
//
// Dependents of those dependents must be written later. The garbage collector caches which owners are gone. If it sees
// a pod before the pod's ReplicaSet, it examines that ReplicaSet, finds the Deployment cached as gone, and deletes the
// ReplicaSet.
//
// IPAddress objects come last of all. The API server deletes an IPAddress that it sees before its Service. A common
// transaction would not help, since the API server watches each kind separately. It recreates missing ones itself.

import { ResourceDirectory } from '../../../kubernetes/index.ts'

/** Longer chains of owners are cycles in practice. Their objects come last, and fail for lack of an owner. */
const DEPTH_MAX = 32

/** Objects that controllers make for each namespace, unless they exist. */
const MADE_FOR_NAMESPACE = /\/(?:serviceaccounts\/[^/]+\/default|configmaps\/[^/]+\/kube-root-ca\.crt)$/

/** Resources that are written early, because other objects use them, or would recreate them, without owning them. */
const USED: ReadonlySet<string> = new Set([
  ResourceDirectory.claims,
  ResourceDirectory.volumes,
  ResourceDirectory.endpoints,
  'configmaps/',
  'secrets/',
  'serviceaccounts/',
])

export interface ObjectWithParents<T> {
  readonly key: string
  readonly directory: string
  /** The object's Namespace and CustomResourceDefinition, if they are restored too. */
  readonly containers: readonly T[]
  /** The object's owners that are restored too. */
  readonly owners: readonly T[]
}

/**
 * Sorts objects into stages, which are written in order. A stage is a list of groups, each meant for one transaction.
 */
export function planWriteStages<T extends ObjectWithParents<T>>(objects: readonly T[]): T[][][] {
  const claimOwners = new Set(
    objects.flatMap(({ directory, owners }) => (directory === ResourceDirectory.claims ? owners : [])),
  )
  const places = new Map<T, { readonly stage: number; readonly group: T[] }>()
  const stages: T[][][] = []
  const parentsOf = (object: T): T[] => [...object.containers, ...object.owners]
  const place = (object: T, stage: number): void => {
    const group = [object]
    places.set(object, { stage, group })
    ;(stages[stage] ??= []).push(group)
  }
  for (const object of parentsFirst(objects, parentsOf)) {
    const stageAfter = (parents: readonly T[]): number =>
      parents.reduce((stage, parent) => Math.max(stage, (places.get(parent)?.stage ?? DEPTH_MAX) + 1), 0)
    const [leader] = MADE_FOR_NAMESPACE.test(object.key) ? object.containers : object.owners
    const ahead = leader && places.get(leader)
    const others = parentsOf(object).filter((parent) => parent !== leader)
    // Join the owner's transaction if possible. An owner of volume claims starts its own instead, so that its claims
    // are written with it, and their data is not replaced by empty ones.
    if (
      ahead?.group[0] === leader &&
      ahead !== undefined &&
      !claimOwners.has(object) &&
      stageAfter(others) <= ahead.stage
    ) {
      places.set(object, ahead)
      ahead.group.push(object)
    } else place(object, Math.max(firstStageOf(object.directory), stageAfter(parentsOf(object))))
  }
  // A group may not fit into one transaction, so put volume claims first and pods last.
  const rank = ({ directory }: T): number =>
    directory === ResourceDirectory.claims ? 0 : directory === 'pods/' ? 2 : 1
  return stages
    .filter(Boolean)
    .map((groups) => groups.map(([leader, ...rest]) => [leader!, ...rest.sort((a, b) => rank(a) - rank(b))]))
}

function firstStageOf(directory: string): number {
  if (directory === ResourceDirectory.namespaces || directory === ResourceDirectory.definitions) return 0
  return USED.has(directory) ? 1 : directory === ResourceDirectory.addresses ? 2 * DEPTH_MAX : 2
}

/** Sorts objects so that each follows its parents, as far as those form no cycle. */
export function parentsFirst<T>(objects: readonly T[], parentsOf: (object: T) => readonly T[]): Set<T> {
  const sorted = new Set<T>()
  let waiting = objects
  for (let depth = 0; depth < DEPTH_MAX && waiting.length > 0; depth++) {
    for (const object of waiting) if (parentsOf(object).every((parent) => sorted.has(parent))) sorted.add(object)
    waiting = waiting.filter((object) => !sorted.has(object))
  }
  for (const object of waiting) sorted.add(object)
  return sorted
}
