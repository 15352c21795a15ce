// Limits the calls that change a member's files at the same time.
//
// Each holds one of libuv's four threads, on a stalled disk for as long as the stall lasts. Log, zeros, store and reserve
// would take all four, and so stop name lookups, signatures of tokens and reads from the page cache.
//
// Rejected: a larger pool. Its size is fixed before the package's code runs, and its threads count against `TasksMax`.

import type { FileHandle, FileSystem } from '../../env/index.js'

const SLOTS = 3
/** Other files leave a slot to those of the log, which may be on a disk that works. */
const OTHER_SLOTS = SLOTS - 1

export class WriteSlots {
  readonly #running = { log: 0, other: 0 }
  /** Each task of a member awaits its calls, so only a few wait here. */
  readonly #waiting: Record<Kind, (() => void)[]> = { log: [], other: [] }
  readonly #onEnd = { log: () => this.#end('log'), other: () => this.#end('other') }

  /** Runs `call` once a slot is free. It must not wait for another slot. */
  run<T>(kind: Kind, call: () => Promise<T>): Promise<T> {
    if (!this.#isFree(kind))
      return new Promise((resolve) => this.#waiting[kind].push(() => resolve(this.run(kind, async () => call()))))
    const done = call()
    this.#running[kind]++
    done.then(this.#onEnd[kind], this.#onEnd[kind])
    return done
  }

  /** Returns `fs` with each change in a slot. */
  limit(fs: FileSystem, kindOf: (path: string) => Kind): FileSystem {
    const run = <T>(path: string, call: () => Promise<T>): Promise<T> => this.run(kindOf(path), call)
    return {
      makeDirectory: (path) => run(path, () => fs.makeDirectory(path)),
      list: (path) => fs.list(path),
      exists: (path) => fs.exists(path),
      readFile: (path) => fs.readFile(path),
      readOperatorFile: (path, bytesMax) => fs.readOperatorFile(path, bytesMax),
      open: (path, how) =>
        how === 'read'
          ? fs.open(path, how)
          : run(path, () => fs.open(path, how)).then((file) => this.#limitFile(file, kindOf(path))),
      touchNow: (path) => fs.touchNow(path),
      rename: (from, to) => run(to, () => fs.rename(from, to)),
      remove: (path) => run(path, () => fs.remove(path)),
      removeTree: (path) => run(path, () => fs.removeTree(path)),
      copy: (from, to) => run(to, () => fs.copy(from, to)),
      syncDirectory: (path) => run(path, () => fs.syncDirectory(path)),
      lock: (path) => fs.lock(path),
    }
  }

  #limitFile(file: FileHandle, kind: Kind): FileHandle {
    return {
      write: (bytes, position) => this.run(kind, () => file.write(bytes, position)),
      writeDurably: (bytes, position) => this.run(kind, () => file.writeDurably(bytes, position)),
      read: (position, length, scratch) => file.read(position, length, scratch),
      readNow: (target, position) => file.readNow(target, position),
      syncData: () => this.run(kind, () => file.syncData()),
      truncate: (sizeBytes) => this.run(kind, () => file.truncate(sizeBytes)),
      preallocate: (sizeBytes) => this.run(kind, () => file.preallocate(sizeBytes)),
      sizeBytes: () => file.sizeBytes(),
      linkCount: () => file.linkCount(),
      // Closing a removed file frees its blocks.
      close: () => this.run(kind, () => file.close()),
    }
  }

  #isFree(kind: Kind): boolean {
    const { log, other } = this.#running
    return log + other < SLOTS && (kind === 'log' || other < OTHER_SLOTS)
  }

  #end(kind: Kind): void {
    this.#running[kind]--
    this.#waiting.log.shift()?.()
    if (this.#isFree('other')) this.#waiting.other.shift()?.()
  }
}

type Kind = 'log' | 'other'
