// A stack of open resources. Unlike an AsyncDisposableStack, it also closes what is added while it closes.

import type { Logger } from '../env/index.ts'

/** Closes what was added, newest first. A failure is logged, and the others are still closed. */
export class Resources {
  readonly #logger: Logger
  readonly #closers: (() => unknown)[] = []

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Registers `resource` to be closed with this stack, and returns it. */
  use<T extends { close(): unknown } | undefined>(resource: T): T {
    if (resource !== undefined) this.defer(() => resource.close())
    return resource
  }

  defer(close: () => unknown): void {
    this.#closers.push(close)
  }

  /** Runs `open` with a nested stack. If `open` fails, its resources are closed at once; otherwise with this stack. */
  async attempt<T>(open: (resources: Resources) => Promise<T>): Promise<T> {
    const inner = new Resources(this.#logger)
    try {
      const result = await open(inner)
      this.use(inner)
      return result
    } catch (error) {
      await inner.close()
      throw error
    }
  }

  async close(): Promise<void> {
    for (let close = this.#closers.pop(); close !== undefined; close = this.#closers.pop()) {
      try {
        await close()
      } catch (error) {
        this.#logger.error('failed to close a part of the server', { error })
      }
    }
  }
}
