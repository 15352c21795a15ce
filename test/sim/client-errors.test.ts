// An operation goes on after the errors that src/client/link/error-kinds.ts lets pass at its step, and ends with any
// other (client/error-steps.ts).
//
// Runs: computing
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import t from 'tap'

t.setTimeout(0)
const worker = new Worker(new URL('client/error-steps.ts', import.meta.url), { execArgv: [] })
const [steps] = (await once(worker, 'message')) as [Map<string, string[]>]
for (const [step, wrong] of steps) t.strictSame(wrong, [], step)
