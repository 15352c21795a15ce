import t from 'tap'
import { containing } from '#support/match.ts'
import { errorOf, mustRun } from '#support/server/config.ts'

const READS = '--quorate-learner-reads'
const AUTO = [READS, '--name=r', '--initial-cluster-state=auto', '--max-learners=2']
const VOTER = '--initial-cluster=a=http://127.0.0.1:7'
const BOTH = `${VOTER},r=http://localhost:2380`

t.test('reads the flags of a read replica', async (t) => {
  const read = (...argv: string[]) => mustRun({ argv }).config.readReplica
  t.equal(read(), undefined)
  t.same(read(READS, '--quorate-learner-max-lag=1.5s'), { lagMaxMs: 1500 })
  t.same(read(...AUTO, VOTER), { lagMaxMs: Infinity })
  t.ok(read(...AUTO, BOTH, '--quorate-expect=1'))
})

t.test('refuses a bound that cannot be kept, and a replica that could bootstrap a cluster', async (t) => {
  const cases: [string[], string][] = [
    [['--quorate-learner-max-lag=1s'], `needs ${READS}`],
    [[READS, '--quorate-learner-max-lag=499ms'], 'at least 500ms'],
    [[READS, '--quorate-learner-max-lag=-1s'], 'at least 500ms'],
    [[...AUTO, VOTER, '--max-learners=1'], 'at least 2'],
    [AUTO, 'lists the voters'],
    [[...AUTO, BOTH], 'lists the voters'],
    [[...AUTO, '--discovery-srv=example.test', '--quorate-expect=3'], 'lists the voters'],
  ]
  for (const [argv, text] of cases) t.match(errorOf({ argv }), containing(text), argv.join(' '))
})
