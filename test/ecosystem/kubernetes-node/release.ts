// The Helm release `etcd` in a namespace of its own, as an operator sees it. Commands run in a directory with
// values.yaml and deploy/.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { ConnectOptions } from '#src/connect.js'
import { repositoryRoot } from '../../support/repository.js'
import { waitFor } from '../../support/wait.js'
import type { KubernetesNode } from './node.js'
import type { Written } from './writer.js'

const WRITER = join(import.meta.dirname, 'writer.js')
const PATIENT = { timeoutMs: 180_000, intervalMs: 500 }

/** Writes until `done` is called, which checks that no acknowledged write is lost. */
export const startWriting = async (
  t: Test,
  node: KubernetesNode,
  options: ConnectOptions,
): Promise<{ done(): Promise<void> }> => {
  const child = node.spawn(process.execPath, WRITER, JSON.stringify(options))
  await waitFor('writer', () => child.stdout.includes('writing') || !child.running, {
    timeoutMs: 60_000,
    detail: () => child.stderr,
  })
  return {
    done: async () => {
      child.endInput()
      await child.exited
      const written = JSON.parse(
        child.stdout.split('\n')[1] || `{ "error": ${JSON.stringify(child.stderr)} }`,
      ) as Written
      t.comment(JSON.stringify({ ...written, missing: written.missing?.length }))
      t.same(written.missing, [], 'no acknowledged write is lost')
      t.ok(written.count > 100)
    },
  }
}

export class Release {
  readonly #node: KubernetesNode
  readonly #namespace: string
  readonly directory: string

  private constructor(node: KubernetesNode, namespace: string, directory: string) {
    this.#node = node
    this.#namespace = namespace
    this.directory = directory
  }

  /** Creates the namespace, makes it the current one, and installs nothing. */
  static async prepare(node: KubernetesNode, namespace: string, directory: string, values: object): Promise<Release> {
    await node.kubectl('create', 'namespace', namespace)
    await node.kubectl('config', 'set-context', '--current', `--namespace=${namespace}`)
    const small = { resources: { requests: { cpu: '50m', memory: '128Mi' } } }
    writeFileSync(join(directory, 'values.yaml'), JSON.stringify({ ...small, ...values }))
    symlinkSync(join(repositoryRoot, 'deploy'), join(directory, 'deploy'))
    mkdirSync(join(directory, 'tls'))
    return new Release(node, namespace, directory)
  }

  /**
   * Returns the standard output.
   * @throws when a command fails
   */
  sh(script: string): Promise<string> {
    return this.#node.run('sh', '-e', '-c', `cd ${this.directory}\n${script}`)
  }

  upgrade(flags: string): Promise<string> {
    return this.sh(`helm upgrade etcd deploy/helm/quorate --reuse-values ${flags}`)
  }

  rollout(): Promise<string> {
    return this.sh('kubectl rollout status statefulset/etcd --timeout=280s')
  }

  /**
   * Repeats `script` until it succeeds and its output passes `check`. A busy machine may take longer than a client
   * waits.
   */
  async until(script: string, check: (text: string) => boolean = () => true): Promise<string> {
    let last = ''
    const passes = (): Promise<boolean> =>
      this.sh(script).then(
        (text) => check((last = text.trim())),
        (error: unknown) => ((last = String(error)), false),
      )
    await waitFor(script, passes, { ...PATIENT, detail: () => last })
    return last
  }

  /** Runs the image's etcdctl, without any flag for the connection. */
  etcdctl(args: string, check?: (text: string) => boolean, pod = 'etcd-0'): Promise<string> {
    return this.until(`kubectl exec ${pod} -- etcdctl ${args}`, check)
  }

  /** Waits until the first `count` pods are the voters, and the only pods. */
  async hasMembers(count: number): Promise<void> {
    const wanted = Array.from({ length: count }, (_, i) => `etcd-${i}`).join()
    const namesIn = (text: string): string[] =>
      text.split('\n').map((line) => line.split(', ')[2] + (line.endsWith('true') ? ' learns' : ''))
    await this.etcdctl('member list', (text) => namesIn(text).sort().join() === wanted)
    const pods = "kubectl get pods -l app.kubernetes.io/name=etcd -o jsonpath='{.items[*].metadata.name}'"
    await this.until(pods, (text) => text.replaceAll(' ', ',') === wanted)
  }

  /** Returns a text that changes when the pod is replaced or its container restarts. */
  lifeOf(pod: string): Promise<string> {
    return this.sh(`kubectl get pod ${pod} -o jsonpath='{.metadata.uid} {.status.containerStatuses[0].restartCount}'`)
  }

  async secret(name: string): Promise<Record<string, string>> {
    const { data } = JSON.parse(await this.sh(`kubectl get secret ${name} -o json`)) as { data: Record<string, string> }
    return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, 'base64').toString()]))
  }

  /** Returns the options of a client with the generated password and certificate. */
  async connection(): Promise<ConnectOptions> {
    const path = (name: string): string => join(this.directory, 'tls', name)
    for (const [name, text] of Object.entries(await this.secret('etcd-client-tls'))) writeFileSync(path(name), text)
    return {
      endpoints: `https://etcd-client.${this.#namespace}:2379`,
      user: { name: 'root', password: (await this.secret('etcd'))['etcd-root-password']! },
      tls: { caFile: path('ca.crt'), certFile: path('tls.crt'), keyFile: path('tls.key') },
    }
  }

  /** Returns pods, warnings and the ends of the logs, which are gone with the node. */
  describe(): Promise<string> {
    return this.sh(
      `kubectl get pods; kubectl get events --field-selector type=Warning
      kubectl logs --selector app.kubernetes.io/name --prefix --tail=30 --ignore-errors`,
    ).catch(String)
  }

  async remove(): Promise<void> {
    await this.#node.kubectl('delete', 'namespace', this.#namespace, '--wait=false')
  }
}
