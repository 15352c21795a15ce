// The real file system and LevelDB under a simulated clock. Calls wait in a queue, which the test runs between two turns,
// one call at a time. So real time decides nothing, and a seed repeats its run.
import { setImmediate as promises } from 'node:timers/promises'
import type { Backend, FileSystem } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { LevelBackend } from '#src/storage/leveldb/index.ts'

const BLOCKING_CALLS = new Set<string | symbol>(['readNow', 'touchNow', 'get'])
/** Calls that return at once, with an object whose calls wait. */
const OPENING_CALLS = new Set<string | symbol>(['scan', 'view', Symbol.asyncIterator])

interface Handle {
  close(): Promise<void>
}

export class SteppedDisk {
  readonly fs: FileSystem = this.#stepped(nodeFileSystem())
  readonly #handles = new Set<Handle>()
  #calls: (() => Promise<void>)[] = []

  /** Number of open files and catalogues. */
  get openHandles(): number {
    return this.#handles.size
  }

  readonly openCatalogue = (directory: string): Promise<Backend> =>
    this.#queue(async () => this.#own(await LevelBackend.open(directory)))

  /** Runs the waiting calls, and those that follow from them. */
  async work(): Promise<void> {
    for (let call = this.#calls.shift(); call !== undefined; call = this.#calls.shift()) {
      await call()
      await promises()
    }
  }

  /** Waiting calls never happen, and the next `work` closes all that is open. */
  endProcess(): void {
    this.#calls = [...this.#handles].map((handle) => async () => {
      this.#handles.delete(handle)
      await handle.close()
    })
  }

  #queue<T>(call: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => this.#calls.push(() => call().then(resolve, reject)))
  }

  #own<T extends Handle>(handle: T): T {
    this.#handles.add(handle)
    return this.#stepped(handle)
  }

  #stepped<T extends object>(target: T): T {
    const get = (_: T, name: string | symbol): unknown => {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return (...args: unknown[]) => {
        const call = (): unknown => Reflect.apply(member, target, args)
        if (BLOCKING_CALLS.has(name)) return call()
        if (OPENING_CALLS.has(name)) return this.#stepped(call() as object)
        return this.#queue(async () => {
          if (name === 'close') this.#handles.delete(target as Handle)
          return name === 'open' ? this.#own((await call()) as Handle) : call()
        })
      }
    }
    return new Proxy(target, { get })
  }
}
