// A flood of events in a real control plane: the operator finds and limits it, while deletions and the leader election
// go on. Once with readable values, and once with values that the API server encrypts.
//
// Runs: release, alone
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { ClusterActivity } from '#src/tools/cli/keys/top-merge.ts'
import { matches } from '#support/match.ts'
import type { Du } from '../../integration/inspect/support.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ControlPlane, missingControlPlane } from './control-plane.ts'

const PATIENT = { timeoutMs: 240_000, intervalMs: 250 }
const WRITERS = 4
const ENCRYPTION = {
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [{ resources: ['*.*'], providers: [{ aesgcm: { keys: [{ name: 'k', secret: btoa('k'.repeat(32)) }] } }] }],
}
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager'

for (const form of ['readable', 'encrypted']) {
  await t.test(`${form}: a flood is found and stopped`, { skip: missingControlPlane }, async (t) => {
    const workbench = new Workbench(t)
    const [limits, encryption] = ['limits', 'encryption'].map((name) => join(workbench.directory(), name)) as [
      string,
      string,
    ]
    writeFileSync(limits, '')
    writeFileSync(encryption, JSON.stringify(ENCRYPTION))
    const plane = await ControlPlane.start(workbench, {
      memberFlags: [`--quorate-limits-file=${limits}`],
      apiServerFlags: form === 'encrypted' ? [`--encryption-provider-config=${encryption}`] : [],
      controllerFlags: [
        ...['--controllers=namespace-controller', '--leader-elect-retry-period=1s'],
        ...['--leader-elect-renew-deadline=2m', '--leader-elect-lease-duration=3m'],
      ],
    })
    const { api } = plane
    const create = async (path: string, name: string, fields: object = {}): Promise<void> =>
      void t.equal((await api.call('POST', path, { metadata: { name }, ...fields })).code, 201, `creates ${name}`)
    const json = async <T>(...args: string[]): Promise<T> =>
      JSON.parse((await plane.quorate([...args, '-w=json'])).stdout) as T
    for (const name of ['rate', 'size']) {
      await create('/api/v1/namespaces', name)
      for (const namespace of [name, 'default'])
        await create(`/api/v1/namespaces/${namespace}/pods`, name, {
          spec: { containers: [{ name: 'c', image: 'c' }] },
        })
    }
    const stored = await plane.quorate(['get', '/registry/pods/default/rate', '--print-value-only'])
    t.equal(stored.stdout.startsWith('k8s:enc:'), form === 'encrypted')

    const flood = { isOn: true, sent: 0, written: 0, refusals: new Map<number, string>() }
    const writers = Array.from({ length: WRITERS }, async (_, writer) => {
      for (; flood.isOn; await delay(20)) {
        const { code, body } = await api.call<{ message: string }>('POST', '/api/v1/namespaces/default/events', {
          metadata: { name: `flood-${flood.sent++}` },
          involvedObject: { namespace: 'default' },
          message: 'e'.repeat(2000),
        })
        if (code === 201) flood.written++
        else flood.refusals.set(writer, body.message)
      }
    }).map((writer) => writer.catch((error: unknown) => void (flood.isOn && t.error(error))))
    t.teardown(() => void (flood.isOn = false))
    const detail = (): string => JSON.stringify([flood.written, ...flood.refusals.values()])
    await waitFor('a flood', () => flood.written > 400, { ...PATIENT, detail })
    t.equal((await json<ClusterActivity>('top', '--once')).prefixes[0]!.prefix, '/registry/events/')
    t.equal((await json<Du>('du', '/registry/')).prefixes[0]!.name, '/registry/events/')

    // Both limits cover all of Kubernetes, and leave it nothing but the reserve.
    for (const [name, rule] of [
      ['rate', 'writes-per-second: { hard: 0 }'],
      ['size', 'bytes: { hard: 100KiB }'],
    ] as const) {
      writeFileSync(limits, `${name}: { prefix: /registry/*, ${rule} }`)
      const refused = (): number =>
        [...flood.refusals.values()].filter((text) => text.includes(`limit "${name}"`)).length
      await waitFor('a refusal for every writer', () => refused() === WRITERS, { ...PATIENT, detail })
      const { written } = flood
      const isNamed = async () => (await plane.quorate(['status'])).stdout.includes(`limit "${name}"`)
      await waitFor('the limit in the status', isNamed, PATIENT)

      for (const path of [`/api/v1/namespaces/default/pods/${name}`, `/api/v1/namespaces/${name}`]) {
        matches(t, await api.call('DELETE', path), { code: 200 }, `deletes ${path}`)
        await waitFor(`the end of ${path}`, async () => (await api.call('GET', path)).code === 404, {
          ...PATIENT,
          detail: () => plane.controllers.stderr.slice(-2000),
        })
      }
      const versions = new Set<string>()
      const renewals = async (): Promise<number> =>
        versions.add((await api.call('GET', LEASE)).body.metadata.resourceVersion).size
      await waitFor('renewals of the leader', async () => (await renewals()) > 3, PATIENT)
      t.equal(flood.written, written, 'the flood stays stopped')
    }
    flood.isOn = false
    await Promise.all(writers)
    t.ok(plane.controllers.running)
    t.notMatch(plane.controllers.stderr, /Failed to update l.*limit|leaderelection lost/)
  })
}
