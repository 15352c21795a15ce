// Writes deploy/monitoring/ from the chart's alert rules and from generate-monitoring/dashboard.mjs. The chart gets its
// own copy of the dashboard, since Helm reads no file outside of it.
//
//   node scripts/generate-monitoring.mjs [--check]     --check only names the files that are out of date
import { readFileSync, writeFileSync } from 'node:fs'
import { parse, stringify } from 'yaml'
import { DASHBOARD } from './generate-monitoring/dashboard.mjs'

const root = new URL('..', import.meta.url)
const SOURCE = 'deploy/helm/quorate/files/alerts.yaml'
const MEMBERS = 'job=~".*etcd.*", job!~".*-backup"'
const BACKUP = 'job=~".*etcd.*-backup"'

const rules = parse(readFileSync(new URL(SOURCE, root), 'utf8'))
const dashboard = `${JSON.stringify(DASHBOARD, null, 2)}\n`
const files = {
  'deploy/monitoring/alerts.yml': ruleFile('quorate', '$MEMBERS', MEMBERS),
  // A file of their own, since one of these alerts fires without an archiver.
  'deploy/monitoring/backup-alerts.yml': ruleFile('quorate-backup', '$BACKUP', BACKUP),
  'deploy/monitoring/dashboard.json': dashboard,
  'deploy/helm/quorate/files/dashboard.json': dashboard,
}

for (const [path, text] of Object.entries(files)) {
  if (!process.argv.includes('--check')) writeFileSync(new URL(path, root), text)
  else if (readFileSync(new URL(path, root), 'utf8') !== text) {
    console.error(`${path} is out of date: run npm run generate`)
    process.exitCode = 1
  }
}

function ruleFile(name, placeholder, selector) {
  const selected = rules
    .filter(({ expr }) => expr.includes(placeholder))
    .map((rule) => ({ ...rule, expr: rule.expr.replaceAll(placeholder, selector) }))
  return `# Prometheus alert rules for {${selector}}: see docs/operating/monitoring.md.
# Generated from ${SOURCE}.
${stringify({ groups: [{ name, rules: selected }] }, { lineWidth: 0 })}`
}
