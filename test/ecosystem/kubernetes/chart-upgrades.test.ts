// Installs and upgrades the Helm chart on Kubernetes' API server, where its lookups work. No pods run: the test writes
// their status.
//
// Runs: release, alone
// Needs: kube-apiserver, helm
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { containing, matches } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { CHART, type HelmResult, helm, unpackChart, writeParentChart } from '../deploy/helm.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { cannotBuild } from '../../integration/upgrade/build-release.ts'
import { LAST_RELEASE } from '../../integration/upgrade/releases.ts'
import { ApiServer } from './api-server.ts'

/** Commit of chart 0.1.0, whose secrets have no policy, and one of a chart that adds it. */
const [FIRST_CHART, RESCUING_CHART] = ['235b9f2', '4f8bb63']
/** Commit of chart 0.2.0, whose pods lack the label `quorate/cluster`. */
const UNLABELLED_CHART = '4626e09'
const SECURE = { auth: { rbac: { create: true }, client: { secureTransport: true }, peer: { secureTransport: true } } }

interface StatefulSet {
  readonly spec: {
    readonly replicas: number
    readonly template: { metadata: { labels: object }; spec: { containers: { image: string }[] } }
    readonly ordinals?: object
  }
}

t.test('the chart on an API server', { skip: missing('openssl') }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  for (const name of ['client', 'server']) lab.certificate('ca', name, { names: 'IP:127.0.0.1' })
  const api = await ApiServer.start(workbench, lab, [(await workbench.start('quorate')).url])
  const kubeconfig = api.writeKubeconfig(workbench.directory())

  /** Returns Helm and the objects of a new namespace. */
  const namespace = async (t: Test, name: string) => {
    await api.call('POST', '/api/v1/namespaces', { metadata: { name } })
    const [core, sets] = [`/api/v1/namespaces/${name}`, `/apis/apps/v1/namespaces/${name}/statefulsets`]
    await api.call('POST', `${core}/serviceaccounts`, { metadata: { name: 'default' } })
    const run = (words: string, values?: object): HelmResult =>
      helm([...words.split(' '), `--namespace=${name}`], values, kubeconfig)
    const set = async (): Promise<StatefulSet> => (await api.call<StatefulSet>('GET', `${sets}/etcd`)).body
    return {
      core,
      sets,
      set,
      must: (words: string, values?: object): string => {
        const { code, stdout, stderr } = run(words, values)
        t.equal(code, 0, `${words} ${stderr}`)
        return stdout
      },
      refuses: (words: string, message: RegExp, values?: object): boolean =>
        matches(t, run(words, values), { code: 1, stderr: message }, words),
      secrets: (): Promise<unknown[]> =>
        Promise.all(
          ['etcd', 'etcd-tls', 'etcd-client-tls'].map(
            async (secret) => (await api.call('GET', `${core}/secrets/${secret}`)).body.data,
          ),
        ),
      /** Plays controller and kubelet: there is a pod for each entry of `ready`. */
      pods: async (ready: readonly (boolean | 'Pending')[], updateRevision = 'a'): Promise<void> => {
        await api.call('DELETE', `${core}/pods`)
        const { labels } = (await set()).spec.template.metadata
        for (const [i, isReady] of ready.entries()) {
          const pod = {
            metadata: { name: `etcd-${i}`, labels },
            spec: { containers: [{ name: 'etcd', image: 'none' }] },
          }
          const { body } = await api.call('POST', `${core}/pods`, pod)
          if (isReady === 'Pending') continue
          const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
          await api.call('PUT', `${core}/pods/etcd-${i}/status`, { ...body, status: { phase: 'Running', conditions } })
        }
        const readyReplicas = ready.filter((state) => state === true).length
        const status = { replicas: ready.length, readyReplicas, currentRevision: 'a', updateRevision }
        await api.call('PUT', `${sets}/etcd/status`, { ...(await set()), status })
      },
    }
  }
  const install = `install etcd ${CHART}`
  const upgrade = `upgrade etcd ${CHART} --reuse-values`

  await t.test('generated secrets outlive the release, and none is generated for data that has one', async (t) => {
    const { must, refuses, secrets, core } = await namespace(t, 'secrets')
    const backup = { ...SECURE, backup: { to: 's3://backups/etcd' } }
    refuses(install, /the archive s3:\S+ which a new cluster restores, may hold a password/, backup)
    must(`${install} --set=auth.rbac.generatePassword=true`, backup)
    const before = await secrets()
    t.equal(before.filter(Boolean).length, 3)
    refuses(`${upgrade} --set=auth.rbac.rootPassword=other`, /differs from the password in the secret/)
    must('uninstall etcd')
    must(install, backup)
    t.same(await secrets(), before)

    await api.call('DELETE', `${core}/secrets/etcd`)
    refuses(upgrade, /the StatefulSet etcd may hold a password/)
    must('uninstall etcd')
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }
    await api.call('POST', `${core}/persistentvolumeclaims`, { metadata: { name: 'data-etcd-1' }, spec })
    refuses(install, /the volume data-etcd-1 may hold a password/, SECURE)
    must(install)
    must(`${upgrade} --set=auth.rbac.create=true,networkPolicy.enabled=false`)
  })

  await t.test('neither a rollback nor an upgrade replaces a secret', async (t) => {
    const { must, refuses, secrets, core } = await namespace(t, 'kept')
    must(`${install} --set=auth.rbac.generatePassword=true`, SECURE)
    const { body } = await api.call('GET', `${core}/secrets/etcd`)
    await api.call('PUT', `${core}/secrets/etcd`, { ...body, data: { 'etcd-root-password': btoa('second') } })
    const before = await secrets()
    must(`${upgrade} --set=podLabels.a=b`)
    must('rollback etcd')
    t.same(await secrets(), before)

    await api.call('DELETE', `${core}/secrets/etcd-client-tls`)
    t.match(must(upgrade), /etcd-client-tls is missing/)
    t.same(await secrets(), [before[0], before[1], undefined])
    await api.call('DELETE', `${core}/secrets/etcd`)
    refuses(upgrade, /the secret etcd has none/)
    must(`${upgrade} --set=auth.rbac.rootPassword=second`)
    await api.call('DELETE', `${core}/secrets/etcd-tls`)
    refuses(upgrade, /the secret etcd-tls is missing/)
    must(`${upgrade} --set=upgradeChecks=false`)
    const after = await secrets()
    t.same([after[0], after.filter(Boolean).length], [before[0], 3])
  })

  await t.test('refuses to install a restore with join, but upgrades a release that has both', async (t) => {
    const { must, refuses } = await namespace(t, 'restore')
    const values = { backup: { to: 's3://backups/etcd' }, restore: { toTime: '2026-01-31T18:00:00Z' } }
    refuses(`${install} --set=initialClusterState=join`, /needs initialClusterState=auto/, values)
    must(install, values)
    must(`${upgrade} --set=initialClusterState=join`)
  })

  await t.test('refuses harmful changes', async (t) => {
    const { must, refuses, pods } = await namespace(t, 'harm')
    must(install, { ...SECURE, encryption: { existingSecret: 'keys' }, persistence: { size: '1536Mi' } })
    await pods([true, true, true])
    for (const [change, message] of Object.entries({
      'fullnameOverride=other': /the name would change from etcd to other/,
      'auth.peer.secureTransport=false': /auth.peer.secureTransport cannot change/,
      'clusterDomain=other': /clusterDomain cannot change/,
      'persistence.enabled=false': /persistence.enabled cannot change/,
      'persistence.size=2Gi': /persistence.size is 1536Mi .* "Grow the volumes"/,
      'persistence.storageClass=fast': /persistence.storageClass and/,
      'encryption.existingSecret=': /encryption.existingSecret cannot be removed/,
      'auth.rbac.create=false': /does not disable authentication/,
      'replicaCount=1,image.tag=new': /scales down from 3 to 1 members and restarts the others/,
      'replicaCount=0,forceNewClusterFrom=etcd-1': /needs all members stopped/,
    })) {
      refuses(`${upgrade} --set=${change}`, message)
    }
    must(`${upgrade} --set=persistence.size=1.5Gi --dry-run=server`)
    must(`${upgrade} --set=auth.rbac.create=false,upgradeChecks=false`)
  })

  await t.test('scales as its notes describe, with the same pod template and without losing the quorum', async (t) => {
    const { must, refuses, pods, set } = await namespace(t, 'scale')
    const [, advice = ''] = /members: helm (.*)/.exec(must(install)) ?? []
    const { template } = (await set()).spec
    must(advice.replace('CHART', CHART))
    t.equal((await set()).spec.replicas, 5)
    await pods([true, true, true, true, true], 'b')
    refuses(`${upgrade} --set=replicaCount=3`, /still being restarted/)
    await pods([true, true, true, false, false])
    must(`${upgrade} --set=replicaCount=3`)
    await pods([true, true, false])
    refuses(`${upgrade} --set=replicaCount=1`, /no quorum while these pods are not ready: etcd-2/)
    await pods([true, true, true])
    for (let i = 0; i < 2; i++) must(`${upgrade} --set=replicaCount=0`)
    refuses(`${upgrade} --set=replicaCount=1`, /the stopped cluster has 3 members/)
    must(`${upgrade} --set=replicaCount=3`)
    must(`${upgrade} --set=replicaCount=1`)
    t.same((await set()).spec.template, template)

    must(`${upgrade} --set=replicaCount=0`)
    await pods([])
    must(`${upgrade} --set=forceNewClusterFrom=etcd-4`)
    matches(t, (await set()).spec, { replicas: 1, ordinals: { start: 4 } })
    t.match(JSON.stringify((await set()).spec.template), /"--quorate-force-once=revision-\d+-[0-9a-f-]{36}"/)
    refuses(`${upgrade} --set=forceNewClusterFrom=,replicaCount=3`, /only etcd-4 has the data/)
    must(`${upgrade} --set=forceNewClusterFrom=,replicaCount=5`)
    t.equal((await set()).spec.ordinals, undefined)
  })

  await t.test('with a witness, scales down to the one of two pods that is ready', async (t) => {
    const { must, refuses, pods } = await namespace(t, 'witness')
    const noQuorum = /no quorum while these pods are not ready/
    must(`${install} --set=replicaCount=2`)
    await pods([true, false])
    refuses(`${upgrade} --set=replicaCount=1`, noQuorum)
    must(`${upgrade} --set=replicaCount=3,witness.url=s3://witnesses/etcd`)
    await pods([true, false, true])
    refuses(`${upgrade} --set=replicaCount=2`, noQuorum)
    await pods([true, true, true])
    must(`${upgrade} --set=replicaCount=2`)
    await pods([false, true])
    refuses(`${upgrade} --set=replicaCount=1`, noQuorum)
    await pods([true, false])
    must(`${upgrade} --set=replicaCount=1`)
  })

  await t.test('scales away Pending pods if the others are ready without them', async (t) => {
    const { must, refuses, pods } = await namespace(t, 'pending')
    must(install)
    for (const states of [
      [false, 'Pending', 'Pending'],
      [true, true, 'Pending'],
      [true, false, 'Pending'],
    ] as const) {
      await pods(states)
      refuses(`${upgrade} --set=replicaCount=1`, /no quorum while these pods are not ready/)
    }
    await pods([true, 'Pending', 'Pending'])
    must(`${upgrade} --set=replicaCount=1`)
  })

  await t.test('upgrades the chart of the last release', { skip: cannotBuild(LAST_RELEASE) }, async (t) => {
    const { must, set, secrets, pods, core } = await namespace(t, 'released')
    const values = { ...SECURE, global: { imageRegistry: 'global.example' }, image: { tag: 'a' } }
    must(`install etcd ${unpackChart(LAST_RELEASE, workbench.directory())}`, values)
    await pods([true, true, true])
    const [before, { labels }] = [await secrets(), (await set()).spec.template.metadata]
    must(upgrade)
    t.equal((await set()).spec.template.spec.containers[0]?.image, 'global.example/quorate:a')
    const { selector } = (await api.call<{ spec: { selector: object } }>('GET', `${core}/services/etcd`)).body.spec
    matches(t, labels, selector, 'the old pods keep their names')
    must('uninstall etcd')
    t.same(await secrets(), before)
  })

  const PASSWORD = { auth: { rbac: { create: true, rootPassword: 'a' } } }
  const OPEN_PORT = /does not protect the peer port/
  const policiesOf = async (name: string): Promise<number> =>
    (await api.call<{ items: object[] }>('GET', `/apis/networking.k8s.io/v1/namespaces/${name}/networkpolicies`)).body
      .items.length

  await t.test('asks for a choice on the peer port where authentication begins', async (t) => {
    const { must, refuses, core } = await namespace(t, 'choice')
    const withoutTlsAdvice = /accept the risk\.(?![^]*secureTransport)/
    refuses(install, /set auth.peer.secureTransport=true/, PASSWORD)
    must(install)
    refuses(upgrade, withoutTlsAdvice, PASSWORD)
    t.notMatch(must(`${upgrade} --set=networkPolicy.enabled=false`, PASSWORD), OPEN_PORT)
    t.equal(await policiesOf('choice'), 0)

    must('uninstall etcd')
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }
    await api.call('POST', `${core}/persistentvolumeclaims`, { metadata: { name: 'data-etcd-0' }, spec })
    refuses(install, withoutTlsAdvice, PASSWORD)
    must(`${install} --set=networkPolicy.enabled=true`, PASSWORD)
    t.equal(await policiesOf('choice'), 1)

    const parent = await namespace(t, 'gets-subchart')
    const chart = writeParentChart(workbench.directory())
    parent.must(`install app ${chart} --set=quorate.enabled=false`)
    parent.refuses(`upgrade app ${chart}`, OPEN_PORT, { quorate: PASSWORD })
  })

  await t.test('upgrades of chart 0.11.0 add no policy', { skip: cannotBuild(RESCUING_CHART) }, async (t) => {
    const earlier = `install etcd ${unpackChart(RESCUING_CHART, workbench.directory())}`
    const kept = await namespace(t, 'had-password')
    kept.must(earlier, PASSWORD)
    matches(t, kept.must(upgrade), OPEN_PORT, 'the notes tell')
    kept.must(`upgrade etcd ${CHART}`, PASSWORD)
    // As "Grow the volumes" does.
    await api.call('DELETE', `${kept.sets}/etcd`)
    kept.must(`${upgrade} --set=persistence.size=16Gi`)
    t.equal(await policiesOf('had-password'), 0)

    const { must, refuses } = await namespace(t, 'had-none')
    const ignored = { auth: { rbac: { rootPassword: 'a' } }, networkPolicy: { ingressNSMatchLabels: { team: 'a' } } }
    const removal =
      '--reset-then-reuse-values --set auth.rbac.rootPassword=null,networkPolicy.ingressNSMatchLabels=null'
    must(earlier, ignored)
    refuses(upgrade, containing(removal))
    must(`upgrade etcd ${CHART} ${removal}`)
    must(upgrade)

    // The default of that chart, false, comes along with each --reuse-values, and is no choice.
    must('uninstall etcd')
    must(earlier)
    must(upgrade)
    refuses(upgrade, /use --reset-then-reuse-values/, PASSWORD)
    must(`${upgrade} --set=networkPolicy.enabled=true --dry-run=server`, PASSWORD)
    refuses(`upgrade etcd ${CHART} --reset-then-reuse-values`, OPEN_PORT, PASSWORD)
    must(`upgrade etcd ${CHART} --reset-then-reuse-values --set=networkPolicy.enabled=false`, PASSWORD)
    t.equal(await policiesOf('had-none'), 0)
  })

  await t.test(
    'refuses pods that its Services would not select',
    { skip: cannotBuild(UNLABELLED_CHART) },
    async (t) => {
      const { must, refuses, pods } = await namespace(t, 'unlabelled')
      must(`install etcd ${unpackChart(UNLABELLED_CHART, workbench.directory())}`)
      refuses(upgrade, /lack the label quorate\/cluster.*Upgrade to chart 0\.11\.0 first/)
      await pods([true, true, true])
      must(`upgrade etcd ${unpackChart(RESCUING_CHART, workbench.directory())} --reuse-values`)
      refuses(upgrade, /wait until all pods are replaced/)
      await pods([true, true, true])
      must(upgrade)
    },
  )

  const skip = cannotBuild(FIRST_CHART) || cannotBuild(RESCUING_CHART)
  await t.test(
    'refuses chart 0.1.0, whose secrets Helm would delete, until 0.11.0 has kept them',
    { skip },
    async (t) => {
      const [first, rescuing] = [FIRST_CHART, RESCUING_CHART].map((commit) =>
        unpackChart(commit, workbench.directory()),
      )
      const { must, refuses, secrets } = await namespace(t, 'first')
      must(`install etcd ${first}`, SECURE)
      const before = await secrets()
      refuses(`${upgrade} --set=upgradeChecks=false`, /upgrade to chart 0\.11\.0 first/)
      must(`upgrade etcd ${rescuing} --reuse-values`)
      // The values of the first chart lack all later ones.
      must(upgrade)
      t.same(await secrets(), before)

      // Its subchart has the bare name of the release, which names the volumes.
      const parent = await namespace(t, 'parent')
      for (const chart of [first, rescuing, CHART])
        parent.must(`upgrade --install etcd ${writeParentChart(workbench.directory(), chart, false)}`)
      const { body } = await api.call<{ items: object[] }>('GET', parent.sets)
      matches(t, body.items, [{ metadata: { name: /^etcd$/ } }])
    },
  )

  await t.test('takes over a StatefulSet that Helm has not created', async (t) => {
    const { must, sets, set } = await namespace(t, 'manifest')
    const manifest = parse(must(`template etcd ${CHART} --show-only=templates/statefulset.yaml`)) as object
    await api.call('POST', sets, { ...manifest, metadata: { name: 'etcd' } })
    must(`upgrade --install etcd ${CHART} --take-ownership --force-conflicts`)
    matches(t, await set(), { metadata: { annotations: { 'meta.helm.sh/release-name': 'etcd' } } })
  })
})
