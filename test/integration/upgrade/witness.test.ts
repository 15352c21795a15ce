// One member of a protected pair steps back to a program that knows no witness. That program would store a change of
// voters and keep the ticket, so its start must remove it.
//
// Needs: moto_server
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { matches } from '#support/match.js'
import { type ClusterMember, STEADY_LEADER, type StartFlags } from '../../support/cluster.js'
import { Ledger } from '../../support/ledger.js'
import { ObjectStorage } from '../../support/object-storage.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { missingReference } from '../../support/reference-etcd.js'
import { HANG_MS, waitFor } from '../../support/wait.js'
import { WITNESS_FLAG, waitProtected, warningsOfWitness, witnessOf } from '../../support/witness.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'

/** The last release without a witness. */
const RELEASE = 'dc5b8fd'
const CAUSE = /the witness is not used: m2 runs without --quorate-witness, or runs etcd or a release before/

const shared = new Workbench(t)
const skip = cannotBuild(RELEASE)
// The build blocks this process, and with it the store's proxy.
const released = skip === false ? buildRelease(RELEASE, shared.directory()) : undefined
const storage = await ObjectStorage.start(shared)
const env = storage.environment(shared.directory())
// Both mostly wait for election timeouts.
t.jobs = 2

const hasTicket = ({ dataDir }: ClusterMember): boolean => existsSync(join(dataDir, 'member/snap/tmp00'))

/** `prepare` runs while the member is stopped, and returns its next program. */
async function stepBack(
  t: Test,
  prefix: string,
  prepare: (workbench: Workbench, member: ClusterMember) => Promise<StartFlags>,
) {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ kind: 'quorate', size: 2, flags: STEADY_LEADER, env })
  const [current, other] = cluster.members as [ClusterMember, ClusterMember]
  const extra = [`${WITNESS_FLAG}/${prefix}`]
  await Promise.all(cluster.members.map((member) => member.start({ initialCluster: cluster.initialCluster(), extra })))
  await waitProtected(cluster.members)
  await other.terminate()
  const ledger = new Ledger({ timeoutMs: HANG_MS })
  await ledger.write(current, 3)

  const program = await prepare(workbench, other)
  t.ok(hasTicket(other), 'a stop keeps the ticket')
  await other.start({ ...program, extra: [] })
  t.notOk(hasTicket(other), 'the start has removed it')
  await waitFor('the warning', () => warningsOfWitness(current).some((text) => CAUSE.test(text)))
  await ledger.write(current, 3)
  t.same(await ledger.lostOn(other), [])
  matches(t, await witnessOf(current), { state: 'unprotected', text: CAUSE })
  t.equal(warningsOfWitness(current).filter((text) => CAUSE.test(text)).length, 1, 'one warning names the cause')
  t.notOk(hasTicket(current), 'its partner has erased its own')

  const requests = storage.requests.length
  await other.kill()
  await cluster.leaderless([current])
  t.notMatch(storage.requests.slice(requests).join('\n'), new RegExp(`^PUT \\S*/${prefix}/`, 'm'), 'it does not claim')
}

t.test(`beside a member of ${RELEASE}`, { skip }, (t) => stepBack(t, 'release', async () => ({ mainPath: released })))

t.test('beside etcd 3.7', { skip: missingReference('3.7') }, (t) =>
  stepBack(t, 'etcd', async (workbench, { dataDir }) => {
    const { code, stderr } = await quorateCommand(workbench, ['snapshot', 'save', '--data-dir', dataDir])
    t.equal(code, 0, stderr)
    return { kind: 'reference' }
  }),
)
