// Two machines with a witness, under the unit of deploy/ and its sandbox. The credentials are in /etc/default/etcd.
// It is outside the gate because it boots machines, which takes root and a root file system that the gate does not install.
//
// Runs: release
// Needs: debian machine, moto_server
import { join } from 'node:path'
import t from 'tap'
import { ObjectStorage } from '../../support/object-storage.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { WITNESS_URL } from '../../support/witness.ts'
import { Workbench } from '../../support/workbench.ts'
import { Machine } from './machine.ts'
import { Network } from './network.ts'
import { executableUnderTest, unitState } from './software.ts'

const PATIENT = '--command-timeout=60s'

const workbench = new Workbench(t)
const executable = executableUnderTest(workbench)
const storage = await ObjectStorage.start(workbench)
const network = await Network.open(workbench)
const machines = await Promise.all([Machine.boot(workbench, 'm1'), Machine.boot(workbench, 'm2')])
const [m1, m2] = machines
const hosts = machines.map((machine) => `http://${network.connect(machine)}`)

/** Waits until each machine's gauge is 1. */
async function waitForGauge(name: string, ...some: readonly Machine[]): Promise<void> {
  const isSet = async (machine: Machine): Promise<boolean> =>
    (await machine.attempt('curl --silent http://127.0.0.1:2379/metrics')).stdout.includes(`\n${name} 1\n`)
  await waitFor(name, async () => (await Promise.all(some.map(isSet))).every(Boolean), { intervalMs: 500 })
}

const waitProtected = (): Promise<void> => waitForGauge('quorate_witness_protected', ...machines)

t.test('the pair starts, and is protected', async (t) => {
  // The files of AWS's tools are sought where they usually are, which the unit hides.
  const aws = Object.entries(storage.environment('')).filter(([name]) => /^AWS_(?!.*_FILE$)/.test(name))
  for (const [i, machine] of machines.entries()) {
    const variables = Object.entries({
      ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379',
      ETCD_LISTEN_PEER_URLS: 'http://0.0.0.0:2380',
      ETCD_ADVERTISE_CLIENT_URLS: `${hosts[i]}:2379`,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: `${hosts[i]}:2380`,
      ETCD_INITIAL_CLUSTER: `m1=${hosts[0]}:2380,m2=${hosts[1]}:2380`,
      ETCD_QUORATE_WITNESS: WITNESS_URL,
    })
    await network.lend(machine, Number(new URL(storage.url).port))
    await machine.copy(executable, '/usr/local/bin/etcd', '755')
    await machine.copy(join(repositoryRoot, 'deploy/etcd.service'), '/etc/systemd/system/etcd.service')
    await machine.run(`echo '${[...variables, ...aws].map((pair) => pair.join('=')).join('\n')}' >/etc/default/etcd
      chmod 600 /etc/default/etcd; ln -s etcd /usr/local/bin/quorate; useradd --system etcd`)
  }
  await Promise.all(machines.map((machine) => machine.run('systemctl enable --now etcd')))
  await t.resolves(waitProtected())
})

t.test('each serves while the unit of the other is stopped', async (t) => {
  for (const [stopped, other] of [machines, [m2, m1]] as const) {
    await stopped.run('systemctl stop etcd')
    t.same(await unitState(stopped, 'etcd', 'Result'), { Result: 'success' })
    t.equal(await other.run(`quorate put ${other.name} alone ${PATIENT}`), 'OK')
    await stopped.run('systemctl start etcd')
    await waitProtected()
  }
})

t.test('one serves when the other loses power, also after its own reboot', async (t) => {
  await m1.close()
  await waitForGauge('quorate_witness_alone', m2)
  t.equal(await m2.run(`quorate put outage survived ${PATIENT}`), 'OK')
  await m2.reboot()
  t.same(await unitState(m2, 'etcd', 'ActiveState', 'NRestarts'), { ActiveState: 'active', NRestarts: '0' })
  await m1.switchOn()
  await waitProtected()
  t.equal(await m1.run(`quorate get '' --prefix --print-value-only ${PATIENT}`), 'alone\nalone\nsurvived')
})
