// Runs Helm for the tests of the chart.
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mustFindTool, repositoryRoot } from '../../support/repository.ts'

export const CHART = join(repositoryRoot, 'deploy/helm/quorate')

export interface HelmResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Gives `values` on standard input. Without `kubeconfig` Helm knows no cluster, whatever this machine has. */
export const helm = (args: readonly string[], values: object = {}, kubeconfig = '/dev/null'): HelmResult => {
  const env = { ...process.env, KUBECONFIG: kubeconfig }
  const options = { encoding: 'utf8', input: JSON.stringify(values), env } as const
  const input = args[0] === 'uninstall' || args[0] === 'rollback' ? [] : ['--values', '-']
  const { status, stdout, stderr } = spawnSync(mustFindTool('helm'), [...args, ...input], options)
  return { code: status, stdout, stderr }
}

/** Writes the chart of a released commit into `directory`, and returns its path. */
export const unpackChart = (commit: string, directory: string): string => {
  const archive = execFileSync('git', ['archive', commit, 'deploy/helm'], { cwd: repositoryRoot })
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
  return join(directory, 'deploy/helm/quorate')
}

/** Makes `directory` the chart of an application with `chart` as its dependency, and returns it. */
export const writeParentChart = (directory: string, chart = CHART, hasService = true): string => {
  cpSync(chart, join(directory, 'charts/quorate'), { recursive: true })
  const dependencies = [{ name: 'quorate', version: '*', condition: 'quorate.enabled' }]
  const description = { apiVersion: 'v2', name: 'app', version: '1.0.0', dependencies }
  writeFileSync(join(directory, 'Chart.yaml'), JSON.stringify(description))
  mkdirSync(join(directory, 'templates'))
  const service =
    'apiVersion: v1\nkind: Service\nmetadata:\n  name: {{ .Release.Name }}\nspec: { ports: [{ port: 80 }] }\n'
  if (hasService) writeFileSync(join(directory, 'templates/service.yaml'), service)
  return directory
}
