// Registers the cleanup of a client or server with a test runner's hooks.

import type { TestHooks } from './api.ts'

type Step = () => Promise<void>

/**
 * Returns a function that registers the steps to run before each test and after the last one.
 * @throws TypeError for anything but hooks
 */
export const testHookRegistrar = (hooks: TestHooks): ((empty: Step, close: Step) => void) => {
  const { beforeEach, afterAll = hooks.after } = hooks
  if (typeof beforeEach !== 'function' || typeof afterAll !== 'function') {
    throw new TypeError("hooks are those of a test runner: `import * as runner from 'vitest'`, for example")
  }
  return (empty, close) => {
    beforeEach(empty)
    afterAll(close)
  }
}
