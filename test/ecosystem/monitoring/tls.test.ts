// Prometheus with the manual's `tls_config`, at a member that requires client certificates and has authentication on.
//
// Needs: prometheus
import t from 'tap'
import { parse } from 'yaml'
import { example } from '../../docs/examples.ts'
import { Pki } from '../../integration/cli/pki.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Prometheus } from './prometheus.ts'

t.test('Prometheus scrapes a member over TLS', async (t) => {
  const workbench = new Workbench(t)
  const pki = new Pki(workbench)
  await pki.must('create m1=127.0.0.1')
  await pki.must('create --nameless-client prometheus')
  const { endpoint } = await workbench.start('quorate', {
    clientScheme: 'https',
    flags: [
      ...[`--cert-file=${pki.at('m1/server.crt')}`, `--key-file=${pki.at('m1/server.key')}`],
      ...['--client-cert-auth', `--trusted-ca-file=${pki.at('m1/ca.crt')}`, '--bcrypt-cost=4'],
    ],
    env: { ETCD_ROOT_PASSWORD: 'secret' },
  })
  const prometheus = await Prometheus.start(workbench, {
    jobs: { etcd: [endpoint] },
    ruleFiles: [],
    jobSettings: parse(example('docs/operating/monitoring.md', 'scheme: https')) as object,
    directory: pki.path,
  })
  const hasLeader = async () => (await prometheus.query('etcd_server_has_leader'))[0]?.value ?? false
  t.equal(await waitFor('a scrape', hasLeader, { intervalMs: 200 }), 1)
})
