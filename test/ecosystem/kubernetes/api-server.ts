// Kubernetes' API server on members under test, with requests like kubectl's.
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { CertificateLab } from '#support/net/tls/certificates.ts'
import type { Child } from '../../support/child.ts'
import { freePort } from '../../support/ports.ts'
import { findTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const TOKEN = 'secret'
const START_TIMEOUT_MS = 240_000

export interface Thing {
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly continue?: string }
  readonly data?: Readonly<Record<string, string>>
}
export interface ApiResponse<T> {
  readonly code: number
  readonly body: T
}
export interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'ERROR'
  readonly object: Thing & { readonly code?: number }
}

export class ApiServer {
  readonly #port: number
  readonly #ca: Buffer
  readonly #child: Child

  private constructor(port: number, ca: Buffer, child: Child) {
    this.#port = port
    this.#ca = ca
    this.#child = child
  }

  /** Members with `https` URLs must accept the client of `lab`. Ready when it resolves; ends with the workbench. */
  static async start(
    workbench: Workbench,
    lab: CertificateLab,
    urls: readonly string[],
    flags: readonly string[] = [],
  ): Promise<ApiServer> {
    const path = findTool('kube-apiserver')
    if (path === undefined) throw new Error('kube-apiserver is missing: run scripts/install/kubernetes.sh')
    const directory = workbench.directory()
    const tokens = join(directory, 'tokens.csv')
    writeFileSync(tokens, `${TOKEN},admin,1,"system:masters"\n`)
    const port = await freePort()
    const [ca, client, own] = ['ca', 'client', 'server'].map((name) => lab.path(name))
    const tls = [`--etcd-cafile=${ca}.crt`, `--etcd-certfile=${client}.crt`, `--etcd-keyfile=${client}.key`]
    const child = workbench.spawn(path, [
      `--etcd-servers=${urls.join()}`,
      ...(urls[0]!.startsWith('https:') ? tls : []),
      ...['--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', `--secure-port=${port}`],
      ...[`--tls-cert-file=${own}.crt`, `--tls-private-key-file=${own}.key`, `--cert-dir=${directory}`],
      ...[`--token-auth-file=${tokens}`, '--authorization-mode=RBAC', '--endpoint-reconciler-type=none'],
      ...[`--service-account-key-file=${own}.crt`, `--service-account-signing-key-file=${own}.key`],
      ...['--service-account-issuer=https://kubernetes.test', '--service-cluster-ip-range=10.96.0.0/16'],
      ...flags,
    ])
    const server = new ApiServer(port, lab.read('ca.crt'), child)
    await waitFor('API server', () => server.#isReady(), {
      timeoutMs: START_TIMEOUT_MS,
      intervalMs: 100,
      detail: () => `\n${child.stderr.slice(-4000)}`,
    })
    return server
  }

  /** Returns the path of a file with which a client reaches this server, and no other. */
  writeKubeconfig(directory: string): string {
    const cluster = {
      server: `https://127.0.0.1:${this.#port}`,
      'certificate-authority-data': this.#ca.toString('base64'),
    }
    const config = {
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: TOKEN } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    const path = join(directory, 'kubeconfig')
    writeFileSync(path, JSON.stringify(config), { mode: 0o600 })
    return path
  }

  async stop(): Promise<void> {
    await this.#child.kill()
  }

  async call<T = Thing>(method: string, path: string, body?: object): Promise<ApiResponse<T>> {
    const response = await this.#send(method, path, body)
    let text = ''
    for await (const part of response.setEncoding('utf8')) text += part as string
    return { code: response.statusCode ?? 0, body: JSON.parse(text) as T }
  }

  /** Adds events to `seen` until the server ends the watch. */
  async watch(
    path: string,
    resourceVersion: string,
    seen: Pick<WatchEvent[], 'push'>,
    onEnd = (): void => undefined,
  ): Promise<void> {
    const response = await this.#send('GET', `${path}?watch=1&resourceVersion=${resourceVersion}`)
    let rest = ''
    response.setEncoding('utf8').on('data', (text: string) => {
      const lines = (rest + text).split('\n')
      rest = lines.pop()!
      seen.push(...lines.map((line) => JSON.parse(line) as WatchEvent))
    })
    // The server aborts the response when it stops.
    response.on('error', () => undefined).on('close', onEnd)
  }

  async #isReady(): Promise<boolean> {
    if (!this.#child.running) throw new Error(`the API server ended:\n${this.#child.stderr.slice(-4000)}`)
    const code = await this.#send('GET', '/readyz').then(
      (response) => response.resume().statusCode,
      () => undefined,
    )
    return code === 200
  }

  #send(method: string, path: string, body?: object): Promise<IncomingMessage> {
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
    return new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', port: this.#port, ca: this.#ca, method, path, headers }
      request(options, resolve)
        .on('error', reject)
        .end(body === undefined ? undefined : JSON.stringify(body))
    })
  }
}
