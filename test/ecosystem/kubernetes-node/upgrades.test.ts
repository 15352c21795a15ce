// Upgrades of earlier releases to the Helm chart, and the chart as a dependency, on a real Kubernetes.
//
// Runs: nightly, alone
// Needs: kubernetes node, helm, moto_server, etcdctl 3.7, openssl
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { containing } from '#support/match.js'
import { example } from '../../docs/examples.js'
import { CHART, unpackChart, writeParentChart } from '../deploy/helm.js'
import { mustFindTool, repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'
import { buildToPack, cannotBuild } from '../../integration/upgrade/build-release.js'
import { KubernetesNode } from './node.js'
import { Release, startWriting } from './release.js'

/** Release that running clusters have. */
const RELEASE = 'aa2450f'
/** First release with a chart. */
const CHART_RELEASE = '235b9f2'
/** Last release whose revisions hold the secrets. */
const SECRETS_RELEASE = '4626e09'
const SECURE = { auth: { rbac: { create: true }, client: { secureTransport: true }, peer: { secureTransport: true } } }
const ROLLOUT = ['--timeout=240s']

const workbench = new Workbench(t)
const node = await KubernetesNode.start(workbench)
await node.addVolumes(10)

/** Adds the image of a release, with its commit as the tag. */
const addImage = async (commit: string): Promise<string> => {
  const name = `registry.example/quorate:${commit}`
  const directory = workbench.directory()
  buildToPack(commit, directory)
  await node.addImage(name, directory)
  return name
}

/** Installs the chart and the image of a release. Without client certificates, the server's settings name no CA. */
const installReleased = async (commit: string): Promise<Release> => {
  await addImage(commit)
  const values = { ...SECURE, image: { tag: commit } }
  const release = await Release.prepare(node, `chart-${commit}`, workbench.directory(), values)
  await release.sh(`helm install etcd ${unpackChart(commit, workbench.directory())} -f values.yaml`)
  await release.rollout()
  return release
}

t.test(
  'members of an earlier release continue with the current manifest, and with the chart',
  { skip: cannotBuild(RELEASE) },
  async (t) => {
    const image = await addImage(RELEASE)
    const file = ['show', `${RELEASE}:deploy/kubernetes/statefulset.yaml`]
    const before = spawnSync('git', file, { cwd: repositoryRoot, encoding: 'utf8' }).stdout
    await node.kubectl('create', 'namespace', 'old')
    await node.apply('old', before.replace(/image: .*/, `image: ${image}`))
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
    const release = await installReleased(CHART_RELEASE)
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

t.test(
  'a rollback to a released chart keeps password, CA and data',
  { skip: cannotBuild(SECRETS_RELEASE) },
  async (t) => {
    const release = await installReleased(SECRETS_RELEASE)
    await release.step(t, 'upgrades and rolls back', async (t) => {
      const before = await release.secrets()
      const writing = await startWriting(t, node, await release.connection())
      await release.upgrade('--set image.tag=')
      await release.rollout()
      await release.sh(example('docs/operating/kubernetes.md', 'helm rollback'))
      await writing.done()
      t.match(
        await release.sh("kubectl get pod etcd-0 -o jsonpath='{.spec.containers[0].image}'"),
        containing(SECRETS_RELEASE),
      )
      t.same(await release.secrets(), before)
      t.match(await release.until('kubectl exec etcd-0 -- quorate status'), /\bhealthy/)
    })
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
