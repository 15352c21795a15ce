// Prometheus queries of etcd's own alert rules and dashboard (from scripts/install/operator-tools.sh).
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../../support/repository.ts'

const directory = join(repositoryRoot, '.reference/mixin')

/** Rule file for Prometheus. */
export const ALERTS_PATH = join(directory, 'alerts.json')

export interface AlertRule {
  readonly alert: string
  readonly expr: string
  readonly for?: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly runbook?: string }
}

export interface AlertFile {
  readonly groups: readonly { readonly rules: readonly AlertRule[] }[]
}

export const alertRules = (): AlertRule[] =>
  (JSON.parse(readFileSync(ALERTS_PATH, 'utf8')) as AlertFile).groups.flatMap(({ rules }) => rules)

/** Returns the expressions of all panels for the cluster of this name. */
export const panelExpressions = (cluster: string): string[] => {
  const found = new Set<string>()
  // `expr` occurs in the targets of panels only.
  JSON.parse(readFileSync(join(directory, 'dashboard.json'), 'utf8'), (key, value: unknown) => {
    if (key === 'expr' && typeof value === 'string') found.add(value)
    return value
  })
  return [...found].map((expression) => expression.replaceAll('$cluster', cluster))
}

/** Returns the names of the members' metrics in `expression`. */
export const metricNames = (expression: string): string[] =>
  [...expression.matchAll(/\b(?:etcd|grpc_server|process)_[a-z_]+/g)].map(([name]) => name.replace(/_bucket$/, ''))
