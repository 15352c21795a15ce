// A Kubernetes control plane without nodes: one member, the API server, kubectl and, if asked for, the controllers.
import { join } from 'node:path'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import type { Child } from '../../support/child.ts'
import type { CommandResult } from '../../support/etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { delay, waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'
import { ApiServer } from './api-server.ts'

const CHURN_PAUSE_MS = 300

/** Reason for skipping tests of a control plane; false when they can run. */
export const missingControlPlane = missing('kube-apiserver', 'kube-controller-manager', 'kubectl', 'openssl')

export interface ControlPlaneOptions {
  /** Additional flags of each program; a later flag wins over an earlier one. */
  readonly memberFlags?: readonly string[]
  readonly apiServerFlags?: readonly string[]
  /** Starts the controller manager too, with these flags. Without `--controllers`, it runs the default ones. */
  readonly controllerFlags?: readonly string[]
}

export class ControlPlane {
  readonly member: Server
  readonly api: ApiServer
  readonly #workbench: Workbench
  readonly #lab: CertificateLab
  readonly #directory: string
  readonly #kubeconfig: string
  #controllers: Child | undefined

  private constructor(workbench: Workbench, lab: CertificateLab, member: Server, api: ApiServer) {
    this.member = member
    this.api = api
    this.#workbench = workbench
    this.#lab = lab
    this.#directory = workbench.directory()
    this.#kubeconfig = api.writeKubeconfig(this.#directory)
  }

  /** Ready when it resolves; ends with the workbench. */
  static async start(workbench: Workbench, options: ControlPlaneOptions = {}): Promise<ControlPlane> {
    const lab = workbench.own(new CertificateLab())
    lab.createCa('ca')
    lab.certificate('ca', 'server')
    const member = await workbench.start('quorate', { flags: options.memberFlags ?? [] })
    // With this plugin, no pod can be created before a controller has made its namespace's service account.
    const flags = ['--disable-admission-plugins=ServiceAccount', ...(options.apiServerFlags ?? [])]
    const plane = new ControlPlane(workbench, lab, member, await ApiServer.start(workbench, lab, [member.url], flags))
    if (options.controllerFlags !== undefined) await plane.startControllers(options.controllerFlags)
    return plane
  }

  /** Process of the controller manager. It logs to standard error, and exits when it loses its leadership. */
  get controllers(): Child {
    if (this.#controllers === undefined) throw new Error('the controller manager was not started')
    return this.#controllers
  }

  /** Starts the controller manager, and waits until it has won its leader election. */
  async startControllers(flags: readonly string[] = []): Promise<void> {
    const child = this.#workbench.spawn(mustFindTool('kube-controller-manager'), [
      ...[`--kubeconfig=${this.#kubeconfig}`, '--secure-port=0', '--leader-elect=true'],
      `--root-ca-file=${this.#lab.path('ca.crt')}`,
      `--service-account-private-key-file=${this.#lab.path('server.key')}`,
      `--flex-volume-plugin-dir=${join(this.#directory, 'plugins')}`,
      ...flags,
    ])
    this.#controllers = child
    const detail = (): string => `\n${child.stderr.slice(-4000)}`
    const isLeader = (): boolean => /successfully acquired lease/i.test(child.stderr)
    await waitFor('leader among the controller managers', () => isLeader() || !child.running, { detail })
    if (!child.running) throw new Error(`the controller manager ended:${detail()}`)
  }

  /** Runs kubectl with `input` on its standard input, whatever its exit code. */
  async attemptKubectl(args: readonly string[], input = ''): Promise<CommandResult> {
    const own = [`--kubeconfig=${this.#kubeconfig}`, `--cache-dir=${join(this.#directory, 'cache')}`]
    const child = this.#workbench.spawn(mustFindTool('kubectl'), [...own, ...args])
    child.endInput(input)
    const { code } = await child.exited
    return { stdout: child.stdout, stderr: child.stderr, code }
  }

  /** Returns the output of a kubectl command that must succeed. */
  async kubectl(args: readonly string[], input = ''): Promise<string> {
    const { code, stdout, stderr } = await this.attemptKubectl(args, input)
    if (code !== 0) throw new Error(`kubectl ${args.join(' ')}: code ${code}: ${stderr}`)
    return stdout
  }

  /** Creates and deletes objects in a namespace of its own. The result stops that, and returns their number. */
  async churn(): Promise<() => Promise<number>> {
    const path = '/api/v1/namespaces/busy/configmaps'
    await this.kubectl(['create', 'namespace', 'busy'])
    const stop = new AbortController()
    const done = (async () => {
      for (let count = 0; ; count++) {
        if (stop.signal.aborted) return count
        await this.api.call('POST', path, { metadata: { name: `passing-${count}` } })
        const { code } = await this.api.call('DELETE', `${path}/passing-${count}`)
        if (code !== 200) throw new Error(`the deletion of passing-${count} ended with ${code}`)
        await delay(CHURN_PAUSE_MS)
      }
    })()
    // The result reports a failure, unless the test has ended before.
    done.catch(() => undefined)
    return () => {
      stop.abort()
      return done
    }
  }

  /** Runs a quorate command against the member. */
  quorate(args: readonly string[]): Promise<CommandResult> {
    const env = { ETCDCTL_ENDPOINTS: this.member.endpoint, ETCDCTL_DIAL_TIMEOUT: '20s', ETCDCTL_COMMAND_TIMEOUT: '60s' }
    return quorateCommand(this.#workbench, args, env)
  }
}
