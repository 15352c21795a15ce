// A directory of `quorate cert`, and the command on it.
import { type KeyObject, X509Certificate, createPublicKey, generateKeyPairSync } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type CertificateProfile, issueCertificate } from '#src/net/index.ts'
import { ProgramThread } from '../../support/own-etcdctl.ts'
import type { Workbench } from '../../support/workbench.ts'

export const DAY_MS = 24 * 60 * 60_000

const threads = new WeakMap<Workbench, ProgramThread>()

/** A process for each command would spend most of its time starting. */
function threadOf(workbench: Workbench): ProgramThread {
  if (!threads.has(workbench)) threads.set(workbench, workbench.own(new ProgramThread('quorate')))
  return threads.get(workbench)!
}

export class Pki {
  readonly path: string
  readonly #workbench: Workbench

  constructor(workbench: Workbench) {
    this.#workbench = workbench
    this.path = join(workbench.directory(), 'pki')
  }

  /** Runs `quorate cert`. The output has `pki` for the directory. */
  async run(line: string): Promise<{ code: number | null; output: string }> {
    const args = ['cert', '--dir', this.path, ...line.split(' ')]
    const { code, stdout, stderr } = await threadOf(this.#workbench).run({ args })
    return { code, output: (stdout + stderr).replaceAll(this.path, 'pki') }
  }

  async must(line: string): Promise<string> {
    const { code, output } = await this.run(line)
    if (code !== 0) throw new Error(output)
    return output
  }

  copy(): Pki {
    const other = new Pki(this.#workbench)
    cpSync(this.path, other.path, { recursive: true })
    return other
  }

  readonly at = (name: string): string => join(this.path, name)
  readonly read = (name: string): string => readFileSync(this.at(name), 'utf8')
  readonly certificate = (name: string): X509Certificate => new X509Certificate(this.read(`${name}.crt`))

  /** Returns the text of every file by its name; a directory has an empty one. */
  contents(): Record<string, string> {
    const names = (readdirSync(this.path, { recursive: true }) as string[]).sort()
    return Object.fromEntries(names.map((name) => [name, statSync(this.at(name)).isFile() ? this.read(name) : '']))
  }

  /** Returns the names of the files that `line` adds or changes. */
  async changedBy(line: string): Promise<string[]> {
    const before = this.contents()
    await this.must(line)
    return Object.entries(this.contents()).flatMap(([name, text]) => (before[name] === text ? [] : name))
  }

  settings(member: string): Record<string, string> {
    return Object.fromEntries([...this.read(`${member}/etcd.env`).matchAll(/^(\w+)=(.*)/gm)].map((m) => [m[1]!, m[2]!]))
  }

  /** Writes a CA of the operator's, which is valid in the given days from now. */
  async writeCa([from, to]: readonly [number, number], key: KeyObject = ecKey(), isCa = true): Promise<void> {
    const profile: CertificateProfile = {
      subject: { commonName: 'own' },
      hosts: [],
      keyUsages: ['keyCertSign'],
      sides: [],
      isCa,
    }
    const validity = { notBefore: new Date(Date.now() + from * DAY_MS), notAfter: new Date(Date.now() + to * DAY_MS) }
    const certificate = await issueCertificate({ profile, publicKey: createPublicKey(key), ...validity }, { key })
    mkdirSync(this.path, { recursive: true })
    writeFileSync(this.at('ca.crt'), certificate.toString())
    writeFileSync(this.at('ca.key'), key.export({ type: 'pkcs8', format: 'pem' }))
  }
}

export const ecKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-384' }).privateKey
