// Checks whether a caller may make a request. As in etcd, requests in the log are checked when they are applied, so
// that every member decides alike, and reads after their barrier, in the turn that reads the state.

import type { Caller, Status } from '../../env/index.ts'
import type { Key, LeaseId } from '../../base/index.ts'
import {
  type AccessVisitor,
  type KeyAccess,
  errors,
  etcdserverpb,
  authRequirementOf,
  requestKindOf,
} from '../../proto/index.ts'
import type { AuthStore } from './auth-store.ts'
import { toPermissionRange, singleKeyPermissionRange } from './key-ranges.ts'
import type { PermissionRange } from './range-tree.ts'
import { type PermittedRanges, UserRanges } from './user-ranges.ts'

/**
 * The minor version of etcd 3 since which permissions with the same key are ordered by their ends (see `RangeTree`).
 */
const FIRST_ORDERING_ENDS = 7

/** Keys of leases that are checked per step. */
const LEASE_KEYS_STEP = 256

export interface LeaseKeys {
  /** Returns no keys for an unknown lease. */
  keysOf(id: LeaseId): Iterable<Key>
  ids(): Iterable<LeaseId>
}

type PendingVerdict = Generator<undefined, Status | undefined, undefined>

/**
 * Result of a permission check: an error, or undefined if access is allowed. If the check must visit many keys of
 * leases, it is instead a generator that does so in steps and then returns that result.
 */
export type KeyCheckResult = Status | undefined | PendingVerdict

export const isKeyCheckPending = (verdict: KeyCheckResult): verdict is PendingVerdict =>
  verdict !== undefined && 'next' in verdict

export class Permissions {
  readonly #authStore: AuthStore
  readonly #leases: LeaseKeys
  readonly #etcdMinorVersion: () => number
  readonly #ranges: UserRanges

  /** `etcdMinorVersion` returns the minor version of etcd 3 whose permission checks to follow. */
  constructor(authStore: AuthStore, leases: LeaseKeys, etcdMinorVersion: () => number) {
    this.#authStore = authStore
    this.#leases = leases
    this.#etcdMinorVersion = etcdMinorVersion
    this.#ranges = new UserRanges(authStore)
  }

  /**
   * Returns undefined when the caller may make the request and access all of its keys. Never pauses, so requests that
   * name a lease need `beginCheck`.
   */
  check(caller: Caller, request: object): Status | undefined {
    if (!this.#authStore.enabled) return undefined
    return this.checkNeed(caller, request) ?? this.checkKeys(caller, request)
  }

  /** Like `check`, but may return a generator that checks the keys of large leases in steps. */
  beginCheck(caller: Caller, request: object): KeyCheckResult {
    return this.checkNeed(caller, request) ?? this.beginKeyCheck(caller, request)
  }

  /** Checks whether the caller may make this kind of request at all, without looking at its keys. */
  checkNeed(caller: Caller, request: object): Status | undefined {
    if (!this.#authStore.enabled || caller.kind === 'member') return undefined
    if (caller.kind === 'unknown') return errors.invalidAuthToken
    const requirement = authRequirementOf(request)
    if (requirement === 'nothing') return undefined
    if (requirement === 'user') return caller.kind === 'user' ? undefined : errors.userNameEmpty
    const refusal = this.#checkRoot(nameOf(caller))
    return refusal !== undefined && requirement === 'own' && this.#isOwn(nameOf(caller), request) ? undefined : refusal
  }

  /** Checks whether the caller may access the keys of the request. Never pauses. */
  checkKeys(caller: Caller, request: object): Status | undefined {
    const verdict = this.beginKeyCheck(caller, request)
    if (!isKeyCheckPending(verdict)) return verdict
    for (;;) {
      const step = verdict.next()
      if (step.done === true) return step.value
    }
  }

  /** Like `checkKeys`, but may return a generator for large leases. `leases` defaults to the applied leases. */
  beginKeyCheck(caller: Caller, request: object, leases = this.#leases): KeyCheckResult {
    if (!this.#authStore.enabled || caller.kind === 'member') return undefined
    const check = new KeyCheck(this.#authStore, leases, caller, (name) => this.#permittedTo(name))
    requestKindOf(request).visitKeys?.(request, check)
    return check.refusal ?? (check.isComplete ? undefined : check.restSteps())
  }

  /**
   * Like `check`, for reads that do not go through the log. The caller's auth revision must also equal the current one
   * (etcd's `doSerialize`). Even a newer one is refused: it comes from another history of the cluster, or from a leader
   * that this member lags behind.
   */
  checkRead(caller: Caller, request: object): Status | undefined {
    if (!this.#authStore.enabled) return undefined
    const isOther = caller.kind === 'user' && caller.authRevision !== this.#authStore.revision
    return this.check(caller, request) ?? (isOther ? errors.authRevisionOld : undefined)
  }

  /** Checks that a user who was authenticated earlier may still read `range`, under the current users and roles. */
  checkReader(name: string, range: PermissionRange): Status | undefined {
    const authStore = this.#authStore
    if (!authStore.enabled || authStore.isRoot(name)) return undefined
    return authStore.user(name) !== undefined && this.#permittedTo(name).read.covers(range)
      ? undefined
      : errors.permissionDenied
  }

  /** Returns the parts of `range` that a caller who has passed `checkRead` may read, ascending. */
  readableParts(caller: Caller, range: PermissionRange): readonly PermissionRange[] {
    const name = nameOf(caller)
    if (!this.#authStore.enabled || caller.kind === 'member' || this.#authStore.isRoot(name)) return [range]
    return this.#permittedTo(name).read.partsOf(range)
  }

  /**
   * Checks that the user has the role root. As in etcd, an outdated auth revision is accepted, so that root can repair
   * users and roles while others keep changing them.
   */
  #checkRoot(name: string): Status | undefined {
    if (name === '') return errors.userNameEmpty
    if (this.#authStore.user(name) === undefined) return errors.userNotFound
    return this.#authStore.isRoot(name) ? undefined : errors.permissionDenied
  }

  #isOwn(name: string, request: object): boolean {
    if (request instanceof etcdserverpb.AuthUserGetRequest) return request.name === name
    if (request instanceof etcdserverpb.AuthRoleGetRequest) {
      return this.#authStore.user(name)?.roles.includes(request.role) === true
    }
    return false
  }

  #permittedTo(name: string): PermittedRanges {
    return this.#ranges.of(name, this.#etcdMinorVersion() >= FIRST_ORDERING_ENDS)
  }
}

/** Returns the caller of a request from the log. */
export const callerOf = (header: etcdserverpb.RequestHeader | undefined): Caller =>
  header === undefined || header.authRevision === 0
    ? { kind: 'anonymous' }
    : { kind: 'user', name: header.username, authRevision: header.authRevision }

const nameOf = (caller: Caller): string => (caller.kind === 'user' ? caller.name : '')

class KeyCheck implements AccessVisitor {
  readonly #authStore: AuthStore
  readonly #leases: LeaseKeys
  readonly #caller: Caller
  readonly #permittedTo: (name: string) => PermittedRanges
  /** Rights of the caller, looked up for the first key. */
  #permitted: PermittedRanges | 'all' | undefined
  /**
   * Leases whose keys `restSteps` still has to check. Checking them out of order is harmless, because every failure of
   * one request gives the same error.
   */
  #rest: { readonly right: KeyAccess; readonly ids: Iterable<LeaseId> }[] | undefined
  #visited = 0
  refusal: Status | undefined

  constructor(authStore: AuthStore, leases: LeaseKeys, caller: Caller, rightsOf: (name: string) => PermittedRanges) {
    this.#authStore = authStore
    this.#leases = leases
    this.#caller = caller
    this.#permittedTo = rightsOf
  }

  range(right: KeyAccess, key: Uint8Array, rangeEnd: Uint8Array): boolean {
    return this.#covers(right, toPermissionRange(key, rangeEnd))
  }

  lease(right: KeyAccess, id: LeaseId): boolean {
    if (!this.#looksAtLeases()) return true
    for (const key of this.#leases.keysOf(id)) {
      if (++this.#visited > LEASE_KEYS_STEP) return this.#postpone(right, [id])
      if (!this.#covers(right, singleKeyPermissionRange(key))) return false
    }
    return true
  }

  leases(right: KeyAccess): boolean {
    return !this.#looksAtLeases() || this.#postpone(right, this.#leases.ids())
  }

  get isComplete(): boolean {
    return this.#rest === undefined
  }

  *restSteps(): PendingVerdict {
    for (const { right, ids } of this.#rest ?? []) {
      for (const id of ids) {
        for (const key of this.#leases.keysOf(id)) {
          if (!this.#covers(right, singleKeyPermissionRange(key))) return this.refusal
          if (++this.#visited % LEASE_KEYS_STEP === 0) yield
        }
        if (++this.#visited % LEASE_KEYS_STEP === 0) yield
      }
    }
    return undefined
  }

  #postpone(right: KeyAccess, ids: Iterable<LeaseId>): true {
    ;(this.#rest ??= []).push({ right, ids })
    return true
  }

  #covers(right: KeyAccess, range: PermissionRange): boolean {
    this.#permitted ??= this.#identify()
    if (this.#permitted === undefined) return false
    if (this.#permitted === 'all' || this.#permitted[right].covers(range)) return true
    this.refusal = errors.permissionDenied
    return false
  }

  /** Reports whether the keys of leases need a check. Root may use every lease, even with an outdated auth revision. */
  #looksAtLeases(): boolean {
    return this.#caller.kind !== 'user' || !this.#authStore.isRoot(this.#caller.name)
  }

  #identify(): PermittedRanges | 'all' | undefined {
    const caller = this.#caller
    if (caller.kind === 'unknown') this.refusal = errors.invalidAuthToken
    else if (caller.kind !== 'user' || caller.authRevision === 0) this.refusal = errors.userNameEmpty
    else if (caller.authRevision < this.#authStore.revision) this.refusal = errors.authRevisionOld
    else if (this.#authStore.user(caller.name) === undefined) this.refusal = errors.permissionDenied
    else return this.#authStore.isRoot(caller.name) ? 'all' : this.#permittedTo(caller.name)
    return undefined
  }
}
