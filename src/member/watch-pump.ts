// Drives the watch hub: live changes from the store, catch-up of unsynced watchers, and progress notifications.

import type { Permissions } from '../auth/index.js'
import type { Caller, Clock, Random, Status, Timer } from '../env/index.js'
import { type Store, WatchHub, type WatchPermission, type WatchSink } from '../mvcc/index.js'
import { errors, type etcdserverpb } from '../proto/index.js'
import type { WatchRequests } from './api.js'

/** Units of each kind of work per turn, which take two to four milliseconds (WatchHub.catchUp). */
const CATCH_UP_BUDGET = 2000
const PROGRESS_CHECK_MS = 100

export interface WatchOptions {
  /** Responses to watchers that request fragments are split at this size. */
  readonly fragmentBytes: number
  /** Idle time after which watchers that request progress notifications get one. */
  readonly progressIntervalMs: number
  /** Limit of the bytes that wait for all watch clients together. Default 256 MiB. */
  readonly backlogBytes?: number
}

export class WatchPump {
  readonly hub: WatchHub
  readonly #clock: Clock
  readonly #store: Store
  #scheduled = false
  #timer: Timer | undefined

  constructor(options: {
    store: Store
    clock: Clock
    random: Random
    header: (revision: number) => etcdserverpb.ResponseHeader
    watch: WatchOptions
  }) {
    this.#clock = options.clock
    this.#store = options.store
    const { backlogBytes } = options.watch
    this.hub = new WatchHub(options.store, {
      random: options.random,
      header: options.header,
      ...options.watch,
      limits: backlogBytes === undefined ? {} : { backlogBytes },
      onWork: () => this.#schedule(),
    })
    options.store.onCommit({ onTxn: (revision, changes) => this.hub.publish(revision, changes) })
  }

  open(): void {
    this.#timer = this.#clock.every(PROGRESS_CHECK_MS, () => this.hub.tick(this.#clock.monotonicMs()))
  }

  close(): void {
    this.#timer?.cancel()
    this.hub.close()
  }

  /** The store was replaced by a snapshot: every watcher continues from its history. */
  restored(): void {
    this.hub.restored(this.#store)
  }

  openStream(responses: WatchSink, permission?: WatchPermission): WatchRequests {
    return this.hub.openStream(responses, this.#clock.monotonicMs(), permission)
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#clock.soon(() => {
      this.#scheduled = false
      if (this.hub.catchUp(CATCH_UP_BUDGET)) this.#schedule()
    })
  }
}

/**
 * A stream of watchers that checks read permission when a watcher is created. As in etcd, later changes of permissions
 * do not affect existing watchers.
 */
export class CheckedWatches implements WatchRequests {
  readonly #permissions: Permissions
  readonly #opener: Caller
  readonly #stream: WatchRequests
  #caller: Caller
  #request: etcdserverpb.WatchCreateRequest | undefined

  constructor(permissions: Permissions, opener: Caller, open: (permission: WatchPermission) => WatchRequests) {
    this.#permissions = permissions
    this.#opener = opener
    this.#caller = opener
    this.#stream = open(() => this.#check())
  }

  onRequest(request: etcdserverpb.WatchRequest, caller = this.#opener): void {
    this.#caller = caller
    this.#request = request.createRequest
    this.#stream.onRequest(request)
    this.#request = undefined
  }

  drained(): void {
    this.#stream.drained()
  }

  close(): void {
    this.#stream.close()
  }

  #check(): Status | undefined {
    // Only create requests check permissions.
    return this.#request === undefined ? errors.permissionDenied : this.#permissions.check(this.#caller, this.#request)
  }
}
