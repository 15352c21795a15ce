// Shows every object that the Helm chart renders to Kubernetes' API server, which checks fields, names and values
// without keeping it.
//
// Runs: release, alone
// Needs: kube-apiserver, helm
import t from 'tap'
import { parseAllDocuments } from 'yaml'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { VALUES, hasAccounts } from '../deploy/chart-values.ts'
import { CHART, helm } from '../deploy/helm.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { ApiServer } from './api-server.ts'

interface Rendered {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string }
}

/** Kinds of operators, which a new API server does not know. */
const FOREIGN = /^(?:cert-manager\.io|monitoring\.coreos\.com)\//

t.test(
  'the API server of Kubernetes accepts all that the chart renders',
  { skip: missing('helm', 'openssl') },
  async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    for (const name of ['client', 'server']) lab.certificate('ca', name, { names: 'IP:127.0.0.1' })
    const store = await workbench.start('quorate')
    const api = await ApiServer.start(workbench, lab, [store.url])

    const pathOf = async ({ apiVersion, kind }: Rendered): Promise<string> => {
      const group = apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
      const { body } = await api.call<{ resources: { name: string; kind: string }[] }>('GET', group)
      return `${group}/namespaces/default/${body.resources.find((resource) => resource.kind === kind)?.name}`
    }
    const kubeconfig = api.writeKubeconfig(workbench.directory())
    for (const [name, values] of Object.entries(VALUES)) {
      // Secrets are only generated beside a server, where Helm refuses the kinds of operators that it lacks.
      const mode = 'certManager' in values || 'metrics' in values ? 'client' : 'server'
      const args = [
        'template',
        'etcd',
        CHART,
        `--dry-run=${mode}`,
        `--set=auth.rbac.generatePassword=${hasAccounts(values)}`,
      ]
      const { stdout } = helm(args, values, kubeconfig)
      const all = parseAllDocuments(stdout).map((document) => document.toJS() as Rendered)
      t.ok(all.length > 5, name)
      for (const object of all.filter(({ apiVersion }) => !FOREIGN.test(apiVersion))) {
        const path = `${await pathOf(object)}?dryRun=All&fieldValidation=Strict`
        const { code, body } = await api.call<{ message?: string }>('POST', path, object)
        t.equal(code, 201, `${name}: ${object.kind} ${object.metadata.name} ${body.message ?? ''}`)
      }
    }
  },
)
