// Runs bcrypt on as many threads as the process has processors. The thread pool of Node.js cannot grow, and the WAL and
// the store need it too, so it runs at most two hashes. If more hashes queue up, worker threads start; they end when
// idle. Workers use only spare memory: when the member needs that memory, a worker ends after its current hash.
//
// Their memory is reported under the holder `connections`.

import { createRequire } from 'node:module'
import type { Worker } from 'node:worker_threads'
import type { Bcrypt } from '../../core/auth/index.ts'
import type { Clock, Logger, Timer } from '../../env/index.ts'

/** Maximum of concurrent hashes in the four-thread pool of Node.js. While workers run, the pool takes only one. */
const POOL_HASHES = 2
/** Number of hashes that may queue before a new worker starts. Starting a worker takes as long as one hash. */
const WAITING_HASHES = 2
const IDLE_MS = 1000
/** Estimated memory of a worker. */
const WORKER_BYTES = 10 * 1024 * 1024

const PROGRAM = `
const { parentPort, workerData: { modulePath, libraryPath } } = require('node:worker_threads')
const bcrypt = { exports: {} }
if (libraryPath === undefined) bcrypt.exports = require(modulePath)
else process.dlopen(bcrypt, libraryPath)
parentPort.on('message', ([name, ...args]) => parentPort.postMessage(bcrypt.exports[name](...args)))
parentPort.postMessage('ready')`

interface HashThreadsOptions {
  readonly processors: number
  readonly clock: Clock
  readonly logger: Logger
  /** Returns the memory that is free for more workers; negative if the workers must give some back. */
  readonly spareBytes: () => number
}

export class HashThreads implements Bcrypt {
  readonly #options: HashThreadsOptions
  readonly #pool: Bcrypt
  /** Stack of idle workers. The most recently used one is reused first, so that surplus workers time out. */
  readonly #idle: { readonly worker: Worker; readonly timer: Timer }[] = []
  /** Number of started workers, idle or busy. */
  #count = 0
  /** Whether another worker may start: not while one is starting, and never again after one has failed. */
  #mayStart = true
  #heldBytes = 0

  constructor(pool: Bcrypt, options: HashThreadsOptions) {
    this.#pool = pool
    this.#options = options
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  threadsFor(hashes: number): number {
    const { processors, spareBytes } = this.#options
    const threads = Math.min(processors, Math.max(POOL_HASHES, this.#count + 1))
    const wantsWorker = hashes > threads + WAITING_HASHES && this.#count + 1 < processors
    if (this.#mayStart && wantsWorker && spareBytes() >= WORKER_BYTES)
      this.#start().catch((error: unknown) => this.#onFailure(error))
    return threads
  }

  async hash(password: string, cost: number): Promise<string> {
    return (await this.#onWorker<string>('hashSync', password, cost)) ?? this.#pool.hash(password, cost)
  }

  async verify(password: string, hash: string | Uint8Array): Promise<boolean> {
    // Send the hash as a string: for a `Uint8Array`, `postMessage` would copy the whole underlying buffer.
    const text = Buffer.from(hash).toString()
    return (await this.#onWorker<boolean>('verifySync', password, text)) ?? this.#pool.verify(password, hash)
  }

  /** Runs a bcrypt function on an idle worker. Returns undefined if there is none, or if the worker fails. */
  async #onWorker<T>(...call: unknown[]): Promise<T | undefined> {
    const { worker, timer } = this.#idle.pop() ?? {}
    if (worker === undefined) return undefined
    timer?.cancel()
    worker.ref()
    worker.postMessage(call)
    const result = await answerOf<T>(worker)
    if (result === undefined) this.#count--
    else if (this.#options.spareBytes() < 0) this.#end(worker)
    else this.#rest(worker)
    return result
  }

  async #start(): Promise<void> {
    this.#mayStart = false
    const require = createRequire(import.meta.url)
    const { Worker } = require('node:worker_threads') as typeof import('node:worker_threads')
    // In the standalone executable, a worker has no module file to load. There the module exports `libraryPath`, from
    // which this process has loaded the native library.
    const { libraryPath } = require('@node-rs/bcrypt') as { libraryPath?: string }
    const workerData = libraryPath === undefined ? { modulePath: require.resolve('@node-rs/bcrypt') } : { libraryPath }
    const resourceLimits = { codeRangeSizeMb: 16 }
    const worker = new Worker(PROGRAM, { eval: true, workerData, resourceLimits, execArgv: [], env: {} })
    this.#heldBytes += WORKER_BYTES
    worker.on('error', (error) => this.#onFailure(error)).once('exit', () => (this.#heldBytes -= WORKER_BYTES))
    if ((await answerOf(worker)) === undefined) return
    this.#mayStart = true
    this.#count++
    this.#rest(worker)
  }

  #rest(worker: Worker): void {
    worker.unref()
    const timer = this.#options.clock.after(IDLE_MS, () => {
      this.#idle.splice(this.#idle.indexOf(idle), 1)
      this.#end(worker)
    })
    const idle = { worker, timer }
    this.#idle.push(idle)
  }

  #end(worker: Worker): void {
    this.#count--
    void worker.terminate()
  }

  #onFailure(error: unknown): void {
    this.#mayStart = false
    this.#options.logger.warn('a thread for password hashes failed; logins use fewer processors', { error })
  }
}

/** Resolves with the worker's next message; undefined if it ends first. */
const answerOf = <T>(worker: Worker): Promise<T | undefined> =>
  new Promise((resolve) => {
    const onExit = (): void => resolve(undefined)
    worker.once('exit', onExit).once('message', (message: T) => {
      worker.off('exit', onExit)
      resolve(message)
    })
  })
