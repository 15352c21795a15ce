// Upgrades of earlier releases to the Helm chart, and the chart as a dependency, on a real Kubernetes.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { CHART, writeParentChart } from '../deploy/helm.js'
import { mustFindTool, repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'
import { buildPackage, cannotBuild } from '../../integration/upgrade/build-release.js'
import { KubernetesNode } from './node.js'
import { Release, startWriting } from './release.js'

/** Release that running clusters have, and its image on the node. */
const RELEASE = 'aa2450f'
const RELEASE_IMAGE = 'registry.example/quorate:release'
/** First release with a chart. */
const CHART_RELEASE = '235b9f2'
const ROLLOUT = ['--timeout=240s']

t.setTimeout(30 * 60_000)
const workbench = new Workbench(t)
const node = await KubernetesNode.start(workbench)
await node.addVolumes(7)

t.test(
  'members of an earlier release continue with the current manifest, and with the chart',
  { skip: cannotBuild(RELEASE) },
  async (t) => {
    const directory = workbench.directory()
    buildPackage(RELEASE, directory)
    await node.addImage(RELEASE_IMAGE, directory)
    const file = ['show', `${RELEASE}:deploy/kubernetes/statefulset.yaml`]
    const before = spawnSync('git', file, { cwd: repositoryRoot, encoding: 'utf8' }).stdout
    await node.kubectl('create', 'namespace', 'old')
    await node.apply('old', before.replace(/image: .*/, `image: ${RELEASE_IMAGE}`))
    const rollout = (): Promise<string> =>
      node.kubectl('rollout', 'status', 'statefulset/etcd', '-n', 'old', ...ROLLOUT)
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
  },
)

t.test(
  'an installation of the released chart keeps password, CA and data: upgraded, uninstalled, installed again',
  { skip: cannotBuild(CHART_RELEASE) },
  async (t) => {
    const old = workbench.directory()
    buildPackage(CHART_RELEASE, old)
    await node.addImage(`registry.example/quorate:${CHART_RELEASE}`, old)
    // Without client certificates, the server's settings name no CA.
    const auth = { rbac: { create: true }, client: { secureTransport: true }, peer: { secureTransport: true } }
    const release = await Release.prepare(node, 'released', workbench.directory(), { auth })
    await release.sh(`helm install etcd ${old}/deploy/helm/quorate -f values.yaml --set image.tag=${CHART_RELEASE}`)
    await release.rollout()
    const secrets = (): Promise<object> => Promise.all(['etcd', 'etcd-tls'].map((name) => release.secret(name)))
    const before = await secrets()
    const writing = await startWriting(t, node, await release.connection())
    await release.upgrade('--set image.tag=')
    await release.rollout()
    await writing.done()
    t.match(await release.until('kubectl exec etcd-1 -- quorate status'), /\bhealthy/)

    await release.sh('helm uninstall etcd --wait && helm install etcd deploy/helm/quorate -f values.yaml')
    await release.rollout()
    t.same(await secrets(), before)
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
