// Debian's Prometheus with etcd's own alert rules and dashboard queries, on a cluster under load that then fails.
//
// Needs: prometheus, mixin
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { SLOW_ELECTIONS } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { MEMBER_ALERTS, PANEL_QUERIES, forJob, needsExtensive, rulesOf } from './files.ts'
import { Load } from './load.ts'
import { ALERTS_PATH, alertRules, metricNames, panelExpressions } from './mixin.ts'
import { Prometheus, type Rule } from './prometheus.ts'

/** The rules select jobs with "etcd" in their name. */
const JOB = 'etcd-test'

/** Metrics in the rules and the dashboard of etcd 3.5 to 3.7, with their types. */
const TYPES: Readonly<Record<string, string>> = {
  etcd_disk_backend_commit_duration_seconds: 'histogram',
  etcd_disk_wal_fsync_duration_seconds: 'histogram',
  etcd_mvcc_db_total_size_in_bytes: 'gauge',
  etcd_mvcc_db_total_size_in_use_in_bytes: 'gauge',
  etcd_network_client_grpc_received_bytes_total: 'counter',
  etcd_network_client_grpc_sent_bytes_total: 'counter',
  etcd_network_peer_received_bytes_total: 'counter',
  etcd_network_peer_round_trip_time_seconds: 'histogram',
  etcd_network_peer_sent_bytes_total: 'counter',
  etcd_network_peer_sent_failures_total: 'counter',
  etcd_server_has_leader: 'gauge',
  etcd_server_leader_changes_seen_total: 'counter',
  // Gauges in spite of their names.
  etcd_server_proposals_applied_total: 'gauge',
  etcd_server_proposals_committed_total: 'gauge',
  etcd_server_proposals_failed_total: 'counter',
  etcd_server_proposals_pending: 'gauge',
  etcd_server_quota_backend_bytes: 'gauge',
  grpc_server_handled_total: 'counter',
  grpc_server_handling_seconds: 'histogram',
  grpc_server_started_total: 'counter',
  process_resident_memory_bytes: 'gauge',
}
/** A setting, which never changes. */
const CONSTANT = new Set(['etcd_server_quota_backend_bytes'])

t.test("etcd's alert rules and dashboard show load, a lost member and a lost quorum", async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    size: 3,
    flags: ['--metrics=extensive', ...SLOW_ELECTIONS],
  })
  const own = rulesOf(MEMBER_ALERTS)
  const ownPath = join(workbench.directory(), 'own.json')
  // Without a label of their own, these alerts and etcd's would write the same series, and one would be out of order.
  const labelled = own.map((rule) => ({ ...rule, labels: { ...rule.labels, source: 'own' } }))
  writeFileSync(ownPath, JSON.stringify({ groups: [{ name: 'own', rules: labelled }] }))
  const prometheus = await Prometheus.start(workbench, {
    jobs: { [JOB]: cluster.members.map(({ endpoint }) => endpoint) },
    ruleFiles: [ALERTS_PATH, ownPath],
  })
  await reached('sum(etcd_server_has_leader)', 3)
  const load = new Load(cluster.members)
  const leader = await cluster.leader()
  await cluster.lead(cluster.members.find((member) => member !== leader)!)

  const panels = panelExpressions(JOB)
  t.ok(panels.length >= 15, `${panels.length} queries of the dashboard`)
  for (const expression of panels) {
    // These two show problems, which come later.
    const least = /proposals_(?:failed|pending)/.test(expression) ? 0 : Number.MIN_VALUE
    // Prometheus must have seen the value change, which takes some scrapes.
    await reached(expression, least)
  }
  for (const { expr } of PANEL_QUERIES.filter(needsExtensive)) await reached(forJob(JOB, expr))
  await load.stop()

  const expected = alertRules()
  t.ok(expected.length >= 14, `${expected.length} alert rules`)
  const evaluated = async () => {
    const found = await prometheus.rules()
    return found.every(({ health }) => health !== 'unknown') && found
  }
  const rules = await waitFor('evaluation of all rules', evaluated, { intervalMs: 100 })
  t.same(
    rules.map(({ name, health, lastError }) => `${name} ${health} ${lastError ?? ''}`).sort(),
    [...expected, ...own].map(({ alert }) => `${alert} ok `).sort(),
    'every rule is loaded and evaluated',
  )
  // Debian's copy of the mixin may be from before this alert was renamed. alerts.test.ts checks thresholds and
  // severities.
  const names = expected.map(({ alert }) => alert.replace('etcdBackendQuota', 'etcdDatabaseQuota'))
  t.same(
    names.filter((name) => !own.some(({ alert }) => alert === name)),
    [],
    "alerts.yml has etcd's alerts",
  )
  await alerts('inactive', 'etcdInsufficientMembers', 'etcdNoLeader')

  const first = await cluster.leader()
  await first.kill()
  await alerts('pending', 'etcdMembersDown')
  const [second, last] = cluster.running
  await second!.kill()
  // Waits for a quorum until it times out: a pending proposal, then a failed one.
  const lost = last!.client.attempt('KV/Put', { key: Buffer.from('lost'), value: Buffer.from('x') })
  await alerts('pending', 'etcdMembersDown', 'etcdInsufficientMembers', 'etcdNoLeader')

  const used = [...panels, ...[...expected, ...own].map(({ expr }) => expr)].flatMap(metricNames)
  t.same(
    used.filter((name) => TYPES[name] === undefined),
    [],
    'no metric is missing in the table',
  )
  const types = await prometheus.types()
  for (const [name, type] of Object.entries(TYPES)) {
    t.equal(types.get(name), type, `type of ${name}`)
    const series = type === 'histogram' ? `${name}_count` : name
    await reached(CONSTANT.has(name) ? series : `max_over_time(${series}[5m]) - min_over_time(${series}[5m])`)
  }

  const tooLate = { ok: false, failure: { details: /timed out|deadline exceeded/ } }
  matches(t, await lost, tooLate, 'a put without a quorum')

  /** Waits until some series of `expression` has a value of at least `least`. */
  async function reached(expression: string, least = Number.MIN_VALUE): Promise<void> {
    const probe = async () => (await prometheus.query(expression)).some(({ value }) => value >= least)
    const outcome = waitFor(`value of ${least} or more`, probe, { intervalMs: 100 })
    await t.resolves(outcome, expression)
  }

  async function alerts(state: Rule['state'], ...names: string[]): Promise<void> {
    const probe = async () => {
      const found = (await prometheus.rules()).filter(({ name }) => names.includes(name))
      return found.length === 2 * names.length && found.every((rule) => rule.state === state)
    }
    const outcome = waitFor('such state', probe, { intervalMs: 100 })
    await t.resolves(outcome, `${names.join(', ')}: ${state}`)
  }
})
