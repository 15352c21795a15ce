// A real Kubernetes node (scripts/kubernetes-node), which ends with the test. Programs run in its network, where
// services and pods have names.
import { join } from 'node:path'
import { Child, cleanEnvironment } from '../../support/child.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const SCRIPT = join(repositoryRoot, 'scripts/kubernetes-node')
const START_TIMEOUT_MS = 6 * 60_000
const END_TIMEOUT_MS = 60_000
const COMMAND_TIMEOUT_MS = 5 * 60_000

export class KubernetesNode {
  readonly #env: Record<string, string>

  private constructor(env: Record<string, string>) {
    this.#env = env
  }

  static async start(workbench: Workbench): Promise<KubernetesNode> {
    // npm installs the packages of the images, maybe from a registry with a private CA.
    const { NODE_EXTRA_CA_CERTS = '' } = process.env
    const env = { ...cleanEnvironment(), NODE_EXTRA_CA_CERTS, KUBERNETES_NODE: join(workbench.directory(), 'node') }
    // SIGTERM also when this process is killed: the script then takes all that belongs to the node away.
    const child = new Child('setpriv', ['--pdeathsig', 'TERM', SCRIPT, 'run'], { env })
    workbench.own({ close: () => child.terminate(END_TIMEOUT_MS) })
    await waitFor('Kubernetes node', () => child.stdout.includes('ready') || !child.running, {
      timeoutMs: START_TIMEOUT_MS,
      intervalMs: 200,
      detail: () => child.stderr,
    })
    if (!child.running) throw new Error(`the node ended: ${child.stderr}`)
    return new KubernetesNode(env)
  }

  /** Starts a program that ends with the node. */
  spawn(program: string, ...args: readonly string[]): Child {
    return new Child(SCRIPT, ['enter', program, ...args], { env: this.#env })
  }

  /**
   * Returns the standard output.
   * @throws when the program fails
   */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    return this.#result(this.spawn(program, ...args))
  }

  async kubectl(...args: readonly string[]): Promise<string> {
    return this.run('kubectl', ...args)
  }

  /** Like `kubectl apply` of a text. */
  async apply(namespace: string, manifest: string): Promise<void> {
    const child = this.spawn('kubectl', 'apply', '--namespace', namespace, '--filename', '-')
    await this.#result(child, manifest)
  }

  /** Adds an image with the built copy of quorate in `directory`. */
  async addImage(name: string, directory: string): Promise<void> {
    await this.#result(new Child(SCRIPT, ['image', name, directory], { env: this.#env }))
  }

  async addVolumes(count: number): Promise<void> {
    await this.#result(new Child(SCRIPT, ['volumes', String(count)], { env: this.#env }))
  }

  async #result(child: Child, input = ''): Promise<string> {
    child.endInput(input)
    const timer = setTimeout(() => child.signal('SIGKILL'), COMMAND_TIMEOUT_MS)
    const { code } = await child.exited
    clearTimeout(timer)
    if (code !== 0) throw new Error(`${code}: ${child.stderr.slice(-4000)}${child.stdout.slice(-4000)}`)
    return child.stdout
  }
}
