// A cluster of a release that knows no token works together with the current build, and learns its token with the
// upgrade.
//
// Runs: long
import t from 'tap'
import type { ClusterMember } from '../../support/cluster.js'
import { waitForLog } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'

const RELEASE = '235b9f2'

t.test(`a cluster of ${RELEASE} learns its token`, { skip: cannotBuild(RELEASE) }, async (t) => {
  const workbench = new Workbench(t)
  const released = buildRelease(RELEASE, workbench.directory())
  const flags = ['--quorate-expect=1']
  const cluster = await workbench.makeCluster({ kind: 'quorate', size: 4, token: 'prod', flags })
  const [initial, current, old, foreign] = cluster.members as [
    ClusterMember,
    ClusterMember,
    ClusterMember,
    ClusterMember,
  ]
  for (const member of cluster.members) member.useFlags({ state: 'auto', initialCluster: cluster.initialCluster() })
  await initial.start({ mainPath: released })

  foreign.launch({ token: 'staging', initialCluster: `s1=${initial.peerUrl},m4=${foreign.peerUrl}` })
  await waitForLog(foreign, /the member there is m1, not s1, and reports no token/)
  await foreign.kill()
  await current.start()
  await waitForLog(current, /became a voter/)

  await initial.terminate()
  await initial.start({ mainPath: undefined, token: 'changed' })
  t.match(initial.log, /--initial-cluster-token is not the cluster's.*"cluster-token":"prod"/)
  foreign.launch({ initialCluster: cluster.initialCluster() })
  await waitForLog(foreign, /has the --initial-cluster-token \\"prod\\", not \\"staging\\"/)
  await foreign.kill()

  await old.start({ mainPath: released })
  t.match(old.log, /joined a running cluster/, `a member of ${RELEASE} sends no token, and joins`)
})
