// Migrates a cluster of etcd 3.5.16 member by member. It checks fewer permissions in transactions than quorate, so the
// check before the first replacement fails if authentication is on, and a mixed cluster warns.
import t from 'tap'
import { matches } from '#support/match.js'
import { Traffic } from '../../integration/upgrade/traffic.js'
import { type ClusterMember, SLOW_ELECTIONS } from '../../support/cluster.js'
import { missingReference } from '../../support/reference-etcd.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { checkFails, checkPasses, replace } from './replacing.js'

const version = '3.5.16'
const ROOT = { name: 'root', password: 'secret' }
const AS_ROOT = [`--user=${ROOT.name}:${ROOT.password}`]
const WRITES_PER_STAGE = 20

t.test(
  `runs beside etcd ${version}, and says when that is not safe`,
  { skip: missingReference(version) },
  async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.startCluster({
      kind: 'reference',
      version,
      size: 3,
      flags: ['--bcrypt-cost=4', ...SLOW_ELECTIONS],
    })
    const [one, two, three] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    const { client } = one
    await cluster.lead(one)

    const alarm = { memberID: await one.id(), alarm: 'NOSPACE' }
    await client.call('Maintenance/Alarm', { ...alarm, action: 'ACTIVATE' })
    await checkFails(workbench, three, /during a NOSPACE alarm.*alarm disarm/)
    await client.call('Maintenance/Alarm', { ...alarm, action: 'DEACTIVATE' })

    await client.call('Auth/UserAdd', ROOT)
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable')
    await checkFails(workbench, three, /etcd 3\.5\.16 on m1, m2, m3 .* to 3\.5\.30 .* whole cluster at once/, AS_ROOT)
    const { token } = await client.call<{ token: string }>('Auth/Authenticate', ROOT)
    await client.call('Auth/AuthDisable', {}, { metadata: { token } })
    await checkPasses(workbench, three)

    await replace(three)
    const traffic = workbench.own(new Traffic(cluster))
    for (const leader of [three, one]) {
      await cluster.lead(leader)
      await traffic.progress(cluster.members, WRITES_PER_STAGE)
    }
    t.same(await traffic.finish(), [], `${traffic.writes} acknowledged writes are on all members and at all watchers`)
    t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'equal hashes on all members')
    t.notMatch(three.log, /applies transactions/, 'no warning without authentication')

    await client.call('Auth/AuthEnable')
    await waitFor('the warning', () =>
      /"level":"warn".*etcd on m\d \(3\.5\.16\), m\d \(3\.5\.16\) applies/.test(three.log),
    )
    const { stdout } = await checkPasses(workbench, two, [...AS_ROOT, `--endpoints=${one.endpoint},${three.endpoint}`])
    matches(t, stdout, /Needs attention[^]*m3: etcd on m\d \(3\.5\.16\).* upgrade etcd to 3\.5\.30/)
  },
)
