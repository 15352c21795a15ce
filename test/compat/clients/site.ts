// One server with three kinds of client connections: plain, TLS, and TLS with client certificates.
import tap, { type Test } from 'tap'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import { type Server, type ServerKind, subjectKind } from '../../support/server.ts'
import { within } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

export const MODES = ['clear', 'tls', 'mutual'] as const
export type Mode = (typeof MODES)[number]

const COMMAND_TIMEOUT_MS = 60_000

export interface Result {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

let sharedLab: CertificateLab | undefined
tap.teardown(() => sharedLab?.close())

/** Creates the certificates, once for all tests of a file. */
const createLab = (): CertificateLab => {
  const lab = new CertificateLab()
  lab.createCa('ca')
  lab.createCa('other-ca')
  lab.certificate('ca', 'server')
  lab.certificate('ca', 'elsewhere', { names: 'DNS:elsewhere.example' })
  lab.certificate('ca', 'client', { usage: 'clientAuth' })
  lab.certificate('ca', 'revoked', { usage: 'clientAuth' })
  lab.certificate('other-ca', 'stranger', { usage: 'clientAuth' })
  lab.revoke('ca', 'revoked')
  return lab
}

export class Site {
  readonly workbench: Workbench
  readonly lab = (sharedLab ??= createLab())

  constructor(t: Test) {
    this.workbench = new Workbench(t)
  }

  path(name: string): string {
    return this.lab.path(name)
  }

  start(mode: Mode, options: { kind?: ServerKind; flags?: readonly string[]; pair?: string } = {}): Promise<Server> {
    const { kind = subjectKind, flags = [], pair = 'server' } = options
    const secure = ['--cert-file', this.path(`${pair}.crt`), '--key-file', this.path(`${pair}.key`)]
    const mutual = ['--client-cert-auth', '--trusted-ca-file', this.path('ca.crt')]
    return this.workbench.start(kind, {
      clientScheme: mode === 'clear' ? 'http' : 'https',
      flags: [...QUICK_START, ...(mode === 'clear' ? [] : secure), ...(mode === 'mutual' ? mutual : []), ...flags],
    })
  }

  /** Returns the paths of the CA and of the client's certificate and key that a mode needs. */
  files(mode: Mode): { ca?: string; cert?: string; key?: string } {
    return {
      ...(mode !== 'clear' && { ca: this.path('ca.crt') }),
      ...(mode === 'mutual' && { cert: this.path('client.crt'), key: this.path('client.key') }),
    }
  }

  /** Returns the same as PEM; undefined for plain connections. */
  pems(mode: Mode): { ca: Buffer; cert?: Buffer; key?: Buffer } | undefined {
    if (mode === 'clear') return undefined
    const ca = this.lab.read('ca.crt')
    return mode === 'tls' ? { ca } : { ca, cert: this.lab.read('client.crt'), key: this.lab.read('client.key') }
  }

  async run(command: string, args: readonly string[]): Promise<Result> {
    const path = mustFindTool(command)
    return this.runPath(path, args)
  }

  async runPath(path: string, args: readonly string[]): Promise<Result> {
    const child = this.workbench.spawn(path, args)
    child.endInput()
    const { code } = await within(`${path} ${args.join(' ')}`, COMMAND_TIMEOUT_MS, child.exited)
    return { code, stdout: child.stdout, stderr: child.stderr }
  }
}

/** Encodes one gRPC message with its five-byte prefix. */
export const framed = (message: Uint8Array): Buffer => {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}
