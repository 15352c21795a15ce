// Decides which failed files run again: only those that a busy machine may have failed.
import { isRepeatable } from './suites.mjs'

/** When more files time out, the machine is not the reason: all of them have failed. */
export const SECOND_RUNS_MAX = 3

/** Titles of failures that are timeouts. An error that a test throws has its message as the title. */
const TIMEOUTS = [
  /^timeout!$/, // tap
  / did not end within [\d.]+ s$/, // run-files.mjs
  /^no .+ within \d+ ms/, // `waitFor` of test/support/wait.ts
  /: not within \d+ ms$/, // `within`
  /^4 DEADLINE_EXCEEDED: /, // a gRPC call
]
/** tap adds this to each test that a timeout cuts short. */
const CUT_SHORT = /^test unfinished$/

const isTimeout = (title) => TIMEOUTS.some((pattern) => pattern.test(title))

/** Returns true if the file may be repeated, and nothing but timeouts failed in it. */
export const deservesSecondRun = ({ file, failures }) =>
  isRepeatable(file) && failures.some(isTimeout) && failures.every((title) => isTimeout(title) || CUT_SHORT.test(title))
