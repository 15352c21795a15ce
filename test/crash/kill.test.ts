// SIGKILL at any point under load loses no acknowledged write, leaves no partial effect, never reuses a revision, and
// does not change permissions. ROUNDS sets the number of kills, SEED repeats a run's random choices (not its timing).
// With ENCRYPTED=1 the member is encrypted.
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { keysFlag } from '../integration/encryption/secrets.ts'
import { Workbench } from '../support/workbench.ts'
import { Authentication } from './kill-authentication.ts'
import { KillRun } from './kill-run.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 14)
/** Rounds with authentication on. */
const USER_ROUNDS = Math.ceil(ROUNDS * 0.3)
const SNAPSHOT_COUNT = 700

t.setTimeout(0)

t.test(`survives ${ROUNDS} kills under load`, (t) => killUnderLoad(t, ROUNDS))

t.test(`survives ${USER_ROUNDS} kills under load with authentication on`, async (t) => {
  const authentication = new Authentication()
  await killUnderLoad(t, USER_ROUNDS, authentication)
  const { acknowledged, forgottenTokens } = authentication
  t.comment(`note: ${acknowledged} acknowledged account changes, ${forgottenTokens} requests with tokens of before`)
  t.ok(acknowledged > 0, 'users and roles changed under load')
  t.ok(forgottenTokens >= USER_ROUNDS, 'tokens were renewed after each kill')
})

async function killUnderLoad(t: Test, rounds: number, authentication?: Authentication): Promise<void> {
  const workbench = new Workbench(t)
  const flags = [
    ...(process.env.ENCRYPTED === '1' ? [keysFlag(workbench.directory(), 'a')] : []),
    `--snapshot-count=${SNAPSHOT_COUNT}`,
    '--snapshot-catchup-entries=100',
    '--max-wals=2',
    '--max-snapshots=2',
    '--bcrypt-cost=4',
  ]
  const server = await workbench.start('quorate', { flags })
  const run = new KillRun(server, seededRandom(), { authentication })
  await authentication?.enable(server.endpoint)
  for (let round = 0; round < rounds; round++) {
    await run.round(round)
    if (round % 20 === 19) t.comment(`round ${round + 1}: revision ${run.ledger.verified}`)
  }
  t.comment(
    `note: ${rounds} rounds, ${run.ledger.acknowledged} acknowledged writes, revision ${run.ledger.verified}, ` +
      `${run.compactions.count} compactions to ${run.compactions.acknowledged}, ${run.killedStarts} kills while starting, ` +
      `${run.hashesCompared} hashes compared, slowest start ${run.slowestStartMs} ms, log files ${run.logFiles().join(' ')}`,
  )
  t.ok(run.ledger.acknowledged > rounds * 10, 'the load was real')
  t.ok(run.ledger.verified >= run.ledger.newestAnswered, 'every acknowledged write was compared')
}
