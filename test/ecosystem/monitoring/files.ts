// The files of deploy/monitoring/.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { repositoryRoot } from '../../support/repository.ts'
import type { AlertFile, AlertRule } from './mixin.ts'

export const MEMBER_ALERTS = join(repositoryRoot, 'deploy/monitoring/alerts.yml')
export const BACKUP_ALERTS = join(repositoryRoot, 'deploy/monitoring/backup-alerts.yml')

export const rulesOf = (...paths: string[]): AlertRule[] =>
  paths.flatMap((path) => (parse(readFileSync(path, 'utf8')) as AlertFile).groups.flatMap(({ rules }) => rules))

export const DASHBOARD = JSON.parse(readFileSync(join(repositoryRoot, 'deploy/monitoring/dashboard.json'), 'utf8')) as {
  panels: { title: string; targets?: { expr: string; legendFormat: string }[] }[]
  templating: { list: { name: string; query: string }[] }
}

/** Replaces the dashboard's variables, as Grafana does. */
export const forJob = (job: string, query: string, rateInterval = '5m'): string =>
  query.replaceAll('${job}', job).replaceAll('$namespace', '.*').replaceAll('$__rate_interval', rateInterval)

export const PANEL_QUERIES = DASHBOARD.panels.flatMap(({ title, targets = [] }) =>
  targets.map((target) => ({ title, ...target })),
)

export const needsExtensive = ({ title }: { title: string }): boolean => title.includes('--metrics extensive')
