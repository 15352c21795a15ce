// Two real members with a witness in moto. The second encrypts its data.
//
// Needs: moto_server
import t from 'tap'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { Ledger } from '../../support/ledger.ts'
import { ObjectStorage } from '../../support/object-storage.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { WITNESS_FLAG, waitForWitness, waitProtected, warningsOfWitness } from '../../support/witness.ts'
import { Workbench } from '../../support/workbench.ts'
import { keysFlag } from '../encryption/secrets.ts'

const workbench = new Workbench(t)
const storage = await ObjectStorage.start(workbench)
const env = storage.environment(workbench.directory())
const cluster = await workbench.makeCluster({ kind: 'quorate', size: 2, flags: [...STEADY_LEADER, WITNESS_FLAG], env })
const [plain, encrypted] = cluster.members as [ClusterMember, ClusterMember]
const ledger = new Ledger({ timeoutMs: HANG_MS })

const get = ({ clientUrl }: ClusterMember, path: string): Promise<Response> => fetch(`${clientUrl}${path}`)

async function gaugesOf(member: ClusterMember): Promise<Record<string, number>> {
  const lines = (await (await get(member, '/metrics')).text()).matchAll(/^quorate_witness_(protected|alone) (.*)$/gm)
  return Object.fromEntries([...lines].map(([, name, value]) => [name, Number(value)]))
}

const probesOf = (member: ClusterMember): Promise<number[]> =>
  Promise.all(['/livez', '/readyz', '/health'].map(async (path) => (await get(member, path)).status))

/** Uses a new connection, since an older one backs off before it dials a restarted member. */
async function writeAt(member: ClusterMember): Promise<void> {
  const client = member.dial()
  await ledger.write({ client }, 3).finally(() => client.close())
}

const untilAlone = (member: ClusterMember) => waitForWitness(member, ({ state }) => state === 'alone')

t.test('a new pair is protected', async (t) => {
  const initialCluster = cluster.initialCluster()
  const extra = [keysFlag(workbench.directory(), 'a')]
  await Promise.all([plain.start({ initialCluster }), encrypted.start({ initialCluster, extra })])
  await cluster.lead(plain)
  await waitProtected(cluster.members)
  await writeAt(encrypted)
  for (const member of cluster.members) {
    // A slow response of the store to a member's first check interrupts its protection.
    let gauges: Record<string, number> = {}
    await waitFor('the gauge', async () => (gauges = await gaugesOf(member))['protected'] === 1)
    t.same(gauges, { protected: 1, alone: 0 })
  }
})

t.test('the follower serves alone when the leader is killed, and the pair is protected after its return', async (t) => {
  await plain.kill()
  await untilAlone(encrypted)
  await writeAt(encrypted)
  t.same(await gaugesOf(encrypted), { protected: 0, alone: 1 })
  t.same(await probesOf(encrypted), [200, 200, 200])
  await plain.start()
  await waitProtected(cluster.members)
})

t.test('the member that returned has every write when the other is killed', async (t) => {
  await encrypted.kill()
  await untilAlone(plain)
  await writeAt(plain)
  t.same(await ledger.lostOn(plain), [])
})

t.test('without the bucket, a member that is alone serves on', async (t) => {
  storage.fault = () => ({ status: 503, code: 'ServiceUnavailable' })
  const { state } = await waitForWitness(plain, ({ text }) => text.includes('would not serve after a restart'))
  t.equal(state, 'alone')
  await writeAt(plain)
  t.same(await probesOf(plain), [200, 200, 200])
})

t.test('without the bucket, the pair serves and warns, and no probe fails', async (t) => {
  await encrypted.start()
  for (const member of cluster.members) {
    // A slow check of the store may have caused an earlier warning.
    await waitFor('a warning', () =>
      warningsOfWitness(member).some((text) => /cannot be used.*ServiceUnavailable/.test(text)),
    )
    await writeAt(member)
    t.same(await gaugesOf(member), { protected: 0, alone: 0 })
    t.same(await probesOf(member), [200, 200, 200])
    t.match(await (await get(member, '/quorate/journal')).text(), /"witness-unprotected"/)
  }
  storage.fault = () => undefined
  await waitProtected(cluster.members)
})

t.test('when both are killed, the encrypted one returns and serves with its ticket', async (t) => {
  // Otherwise the one that ends later could still claim.
  for (const member of cluster.members) member.pause()
  await Promise.all(cluster.members.map((member) => member.kill()))
  await encrypted.start()
  await writeAt(encrypted)
  t.same(await ledger.lostOn(encrypted), [])
  t.match(encrypted.log, /all data of this member is encrypted/)
  t.notMatch(encrypted.log, /tmp00/)
})
