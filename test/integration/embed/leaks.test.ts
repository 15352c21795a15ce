// Starts and closes many servers, and everything that a client has, which must not leak.
//
// Runs: alone
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'

/** Each server held a value of 100 kB, so that a single leaked one shows in the average of ten. */
const ROUND_BYTES_MAX = 10_000
const TIMEOUT_MS = 10 * 60_000
/** After everything was opened a hundred times more. */
const GROWTH_BYTES_MAX = 100_000

t.setTimeout(0)

interface Left {
  readonly before: unknown
  readonly after: unknown
  readonly warnings: readonly string[]
  readonly roundBytes: number
}

t.test('130 servers with open watches, locks and leases leak nothing, and the process exits by itself', async (t) => {
  const program = join(import.meta.dirname, 'rounds.ts')
  const run = spawnSync(process.execPath, ['--expose-gc', program], {
    encoding: 'utf8',
    env: cleanEnvironment(),
    timeout: TIMEOUT_MS,
  })
  t.same([run.status, run.signal, run.stderr], [0, null, ''])
  const { before, after, warnings, roundBytes } = JSON.parse(run.stdout) as Left
  t.same(after, before, 'handles, listeners, title, exit code')
  t.same(warnings, [])
  t.ok(roundBytes < ROUND_BYTES_MAX, `${roundBytes} bytes more for each server`)
})

// ROUNDS=1000 is the long run.
t.test('a client that opens and closes every kind of resource leaks nothing, even when its server dies', async (t) => {
  const program = join(import.meta.dirname, 'client-rounds.ts')
  // Compiled code comes and goes.
  const flags = ['--expose-gc', '--no-opt', '--no-maglev', '--no-sparkplug', '--no-flush-bytecode']
  const env = { ...cleanEnvironment(), ...(process.env.ROUNDS !== undefined && { ROUNDS: process.env.ROUNDS }) }
  const run = spawnSync(process.execPath, [...flags, program], { encoding: 'utf8', env })
  t.same([run.status, run.signal, run.stderr], [0, null, ''])
  const { growthBytes } = JSON.parse(run.stdout) as { readonly growthBytes: number }
  t.ok(growthBytes < GROWTH_BYTES_MAX, `${growthBytes} bytes more`)
})
