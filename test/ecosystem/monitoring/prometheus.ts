// A real Prometheus that scrapes members under test and evaluates alert rules every second.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Child } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { findTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

export interface PrometheusOptions {
  /** host:port of each scraped target, by the name of its job. */
  readonly jobs: Readonly<Record<string, readonly string[]>>
  /** Paths of rule files; JSON is valid YAML for Prometheus. */
  readonly ruleFiles: readonly string[]
  /** Further settings of each job. */
  readonly jobSettings?: object
  /** Directory of `prometheus.yml`, which relative paths start from. Default: a new one. */
  readonly directory?: string
}

/** One series of a response. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface Rule {
  readonly name: string
  readonly query: string
  /** `unknown` until the first evaluation. */
  readonly health: 'unknown' | 'ok' | 'err'
  readonly lastError?: string
  readonly state: 'inactive' | 'pending' | 'firing'
}

const START_TIMEOUT_MS = 60_000

export class Prometheus {
  readonly #url: string
  readonly #child: Child

  private constructor(url: string, child: Child) {
    this.#url = url
    this.#child = child
  }

  /** Resolves once it responds to queries; it ends with the workbench. */
  static async start(workbench: Workbench, options: PrometheusOptions): Promise<Prometheus> {
    const { jobs, ruleFiles, jobSettings, directory = workbench.directory() } = options
    const address = `127.0.0.1:${await freePort()}`
    const config = {
      global: { scrape_interval: '1s', scrape_timeout: '1s', evaluation_interval: '1s' },
      rule_files: ruleFiles,
      scrape_configs: Object.entries(jobs).map(([job, targets]) => ({
        job_name: job,
        static_configs: [{ targets }],
        ...jobSettings,
      })),
    }
    const configPath = join(directory, 'prometheus.yml')
    writeFileSync(configPath, JSON.stringify(config))
    const path = findTool('prometheus')
    if (path === undefined) throw new Error('prometheus is missing: run scripts/install/operator-tools.sh')
    const child = workbench.spawn(path, [
      ...['--config.file', configPath, '--storage.tsdb.path', join(directory, 'data')],
      ...['--web.listen-address', address, '--log.level', 'warn'],
    ])
    const prometheus = new Prometheus(`http://${address}`, child)
    await waitFor('response of Prometheus', () => prometheus.#isReady(), {
      timeoutMs: START_TIMEOUT_MS,
      intervalMs: 50,
      detail: () => `\n${child.stderr}`,
    })
    return prometheus
  }

  /**
   * Returns the current value of every series of `expression`.
   * @throws when Prometheus refuses it.
   */
  async query(expression: string): Promise<Sample[]> {
    const { result } = await this.#get<{ result: { metric: Record<string, string>; value: [number, string] }[] }>(
      `query?query=${encodeURIComponent(expression)}`,
    )
    return result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }))
  }

  async rules(): Promise<Rule[]> {
    const { groups } = await this.#get<{ groups: { rules: Rule[] }[] }>('rules?type=alert')
    return groups.flatMap(({ rules }) => rules)
  }

  /** Returns metric types by name, as reported by the members. */
  async types(): Promise<Map<string, string>> {
    const metadata = await this.#get<Record<string, { type: string }[]>>('metadata')
    return new Map(Object.entries(metadata).map(([name, entries]) => [name, entries.map(({ type }) => type).join()]))
  }

  async #get<T>(path: string): Promise<T> {
    const response = await fetch(`${this.#url}/api/v1/${path}`)
    const answer = (await response.json()) as { status: string; error?: string; data: T }
    if (answer.status !== 'success') throw new Error(`${path}: ${answer.error}`)
    return answer.data
  }

  async #isReady(): Promise<boolean> {
    if (!this.#child.running) throw new Error(`Prometheus ended instead of starting:\n${this.#child.stderr}`)
    try {
      return (await fetch(`${this.#url}/-/ready`)).ok
    } catch {
      return false // It does not listen yet.
    }
  }
}
