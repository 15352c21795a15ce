// Makes hidden faults in this process visible: reused memory is overwritten when its loan ends, and an exception that a
// server has contained fails the test. The common support imports it, so that a test has it, however it is started.
import { startPoisoning } from '#src/base/poison.ts'
import { setContainedExceptionHook } from '#src/env/edge.ts'

startPoisoning()
// Thrown in a callback of its own, where the code under test cannot catch it.
setContainedExceptionHook((error) =>
  // oxlint-disable-next-line eslint-js/no-restricted-syntax -- a test's own clock may never run it
  setImmediate(() => {
    throw error
  }),
)
