// Upgrades from the last release to the Helm chart, and the chart as a dependency, on a real Kubernetes.
//
// Runs: nightly, alone
// Needs: kubernetes node, helm, moto_server, etcdctl 3.7, openssl
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { CHART, unpackChart, writeParentChart } from '../deploy/helm.js'
import { mustFindTool, repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'
import { buildToPack, cannotBuild } from '../../integration/upgrade/build-release.js'
import { LAST_RELEASE } from '../../integration/upgrade/releases.js'
import { KubernetesNode } from './node.js'
import { Release, startWriting } from './release.js'

const SECURE = { auth: { rbac: { create: true }, client: { secureTransport: true }, peer: { secureTransport: true } } }
const ROLLOUT = ['--timeout=240s']

const workbench = new Workbench(t)
const node = await KubernetesNode.start(workbench)
await node.addVolumes(10)

const skip = cannotBuild(LAST_RELEASE)
const IMAGE = `registry.example/quorate:${LAST_RELEASE}`
if (skip === false) {
  const directory = workbench.directory()
  buildToPack(LAST_RELEASE, directory)
  await node.addImage(IMAGE, directory)
}

t.test('members of the last release continue with the current manifest, and with the chart', { skip }, async (t) => {
  const file = ['show', `${LAST_RELEASE}:deploy/kubernetes/statefulset.yaml`]
  const before = spawnSync('git', file, { cwd: repositoryRoot, encoding: 'utf8' }).stdout
  await node.kubectl('create', 'namespace', 'old')
  await node.apply('old', before.replace(/image: .*/, `image: ${IMAGE}`))
  const rollout = (): Promise<string> => node.kubectl('rollout', 'status', 'statefulset/etcd', '-n', 'old', ...ROLLOUT)
  await rollout()
  const writing = await startWriting(t, node, { endpoints: 'http://etcd-client.old:2379' })
  await node.kubectl('apply', '-n', 'old', '-f', join(repositoryRoot, 'deploy/kubernetes/statefulset.yaml'))
  await rollout()
  await node.run(
    mustFindTool('helm'),
    'upgrade',
    '--install',
    'etcd',
    CHART,
    '-n',
    'old',
    '--take-ownership',
    '--force-conflicts',
  )
  await rollout()
  await writing.done()
  await node.kubectl('delete', 'namespace', 'old', '--wait=false')
})

t.test(
  'an installation of the released chart keeps password, CA and data: upgraded, uninstalled, installed again',
  { skip },
  async (t) => {
    const values = { ...SECURE, image: { tag: LAST_RELEASE } }
    const release = await Release.prepare(node, `chart-${LAST_RELEASE}`, workbench.directory(), values)
    await release.sh(`helm install etcd ${unpackChart(LAST_RELEASE, workbench.directory())} -f values.yaml`)
    await release.rollout()
    const before = await release.secrets()
    const writing = await startWriting(t, node, await release.connection())
    await release.upgrade('--set image.tag=')
    await release.rollout()
    await writing.done()
    t.match(await release.until('kubectl exec etcd-1 -- quorate status'), /\bhealthy/)

    await release.sh(
      'helm uninstall etcd --wait && helm install etcd deploy/helm/quorate -f values.yaml --set image.tag=',
    )
    await release.rollout()
    t.same(await release.secrets(), before)
    t.equal(await release.etcdctl('get ledger/0 --print-value-only'), 'ledger/0')
    await release.remove()
  },
)

t.test('as a subchart it runs beside a service with the name of the release', async (t) => {
  const quorate = { enabled: true, replicaCount: 1, image: { registry: 'unused.example' } }
  const values = { global: { imageRegistry: 'registry.example' }, quorate }
  const release = await Release.prepare(node, 'parent', workbench.directory(), values)
  await release.sh(`helm install app ${writeParentChart(workbench.directory())} -f values.yaml`)
  t.equal(await release.etcdctl('put a b', undefined, 'app-quorate-0'), 'OK')
  await release.remove()
})
