// Real Prometheus with the files of deploy/monitoring/, on three sound members with the default metrics.
//
// Needs: prometheus
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { example } from '../../docs/examples.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { programWith } from '../../support/program.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { DASHBOARD, MEMBER_ALERTS, PANEL_QUERIES, forJob, needsExtensive, rulesOf } from './files.ts'
import { Prometheus } from './prometheus.ts'

const POLL = { intervalMs: 250 }

const workbench = new Workbench(t)
const cluster = await workbench.startCluster({ size: 3, flags: STEADY_LEADER })
const members = cluster.members.map(({ endpoint }) => endpoint)
const put = () => cluster.members[0]!.client.attempt('KV/Put', { key: Buffer.from('k'), value: Buffer.from('v') })

/** Waits until the alerts `names` are pending, and no others. Alerts on latency would judge the test's machine. */
async function pending(t: Test, prometheus: Prometheus, ...names: string[]): Promise<void> {
  let found: string[] = []
  const probe = async () => {
    found = (await prometheus.rules())
      .filter(
        ({ health, state, query }) =>
          health !== 'ok' || (state !== 'inactive' && !query.includes('histogram_quantile')),
      )
      .map(({ name }) => name)
    return found.join() === names.join()
  }
  await t.resolves(
    waitFor('such alerts', probe, { ...POLL, detail: () => ` ${found.join()}` }),
    `pending: [${names.join()}]`,
  )
}

t.test('without a backup, no alert is pending', async (t) => {
  const prometheus = await Prometheus.start(new Workbench(t), { jobs: { etcd: members }, ruleFiles: [MEMBER_ALERTS] })
  const scraped = async () => (await prometheus.query('sum_over_time(up[5m]) > 3')).length === 3
  await waitFor('enough samples for rates', scraped, POLL)
  await pending(t, prometheus)
})

t.test('with an archiver, the panels have data, and no alert is pending until it ends', async (t) => {
  const address = `127.0.0.1:${await freePort()}`
  const flags = [`--endpoints=${members.join()}`, `--to=${workbench.directory()}`, `--metrics-listen=${address}`]
  const archiver = workbench.spawn(...programWith(['backup', 'run', ...flags]))
  const { rule_files } = parse(example('docs/operating/monitoring.md', 'rule_files:')) as { rule_files: string[] }
  const ruleFiles = rule_files.map((name) => join(repositoryRoot, 'deploy/monitoring', name))
  const prometheus = await Prometheus.start(workbench, { jobs: { etcd: members, 'etcd-backup': [address] }, ruleFiles })
  const dataOf = (query: string) =>
    waitFor(
      `data of ${query}`,
      async () => {
        await put()
        const samples = await prometheus.query(forJob('etcd', query))
        return samples.some(({ value }) => Number.isFinite(value)) && samples
      },
      POLL,
    )

  // prometheus.test.ts has the members for the panel of latency, and alerts.test.ts the series of a witness.
  const panels = PANEL_QUERIES.filter((panel) => !needsExtensive(panel) && panel.title !== 'Witness')
  for (const { title, expr, legendFormat } of panels) {
    const legends = (await dataOf(expr)).map(({ labels }) =>
      legendFormat.replace(/{{(\w+)}}/g, (_, name: string) => labels[name] ?? ''),
    )
    t.same(legends, [...new Set(legends)].filter(Boolean), `${title}: each series has its own name`)
  }
  const choices = DASHBOARD.templating.list.find(({ name }) => name === 'job')!.query
  const jobs = await dataOf(choices.replace(/^label_values\((.*), job\)$/, 'group by (job) ($1)'))
  t.same(jobs, [{ labels: { job: 'etcd' }, value: 1 }], 'the choice of clusters')

  const types = await prometheus.types()
  const used = new Set(rulesOf(...ruleFiles).flatMap(({ expr }) => expr.match(/quorate_\w+/g) ?? []))
  t.same(
    [...used].filter((name) => !types.has(name)).sort(),
    [
      'quorate_certificate_expiry_timestamp_seconds',
      'quorate_limit_reached',
      'quorate_root_password_mismatch',
      'quorate_witness_alone',
      'quorate_witness_protected',
    ],
    'the metrics of the alerts exist, except those of features that are off',
  )
  await pending(t, prometheus)

  const state = PANEL_QUERIES.find(({ title }) => title === 'Archiver')!.expr
  await t.resolves(dataOf(`(${state}) == 0`), 'the archiver is shown as working')
  await archiver.kill()
  await pending(t, prometheus, 'etcdBackupDown')
  await t.resolves(dataOf(`(${state}) == 2`), 'the archiver is shown as down')
})
