// `quorate cert` as a process: its files, what it refuses, and real etcd with its certificates.
import { type KeyObject, X509Certificate, createPublicKey, generateKeyPairSync } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type Profile, issueCertificate } from '#src/net/index.js'
import { cleanEnvironment } from '../../support/child.js'
import { etcdctl } from '../../support/etcdctl.js'
import { freePort } from '../../support/ports.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { missing } from '../../support/repository.js'
import { READY_LINE, serverCommand } from '../../support/server.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const DAY_MS = 24 * 60 * 60_000
const workbench = new Workbench(t)

class Pki {
  readonly path = join(workbench.directory(), 'pki')

  /** Runs `quorate cert`. The output has `pki` for the directory. */
  async run(line: string): Promise<{ code: number | null; output: string }> {
    const { code, stdout, stderr } = await quorateCommand(workbench, ['cert', '--dir', this.path, ...line.split(' ')])
    return { code, output: (stdout + stderr).replaceAll(this.path, 'pki') }
  }

  async must(line: string): Promise<string> {
    const { code, output } = await this.run(line)
    if (code !== 0) throw new Error(output)
    return output
  }

  copy(): Pki {
    const other = new Pki()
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
    const holder: Profile = { subject: { commonName: 'own' }, hosts: [], keyUsages: ['keyCertSign'], sides: [], isCa }
    const validity = { notBefore: new Date(Date.now() + from * DAY_MS), notAfter: new Date(Date.now() + to * DAY_MS) }
    const certificate = await issueCertificate({ holder, publicKey: createPublicKey(key), ...validity }, { key })
    mkdirSync(this.path, { recursive: true })
    writeFileSync(this.at('ca.crt'), certificate.toString())
    writeFileSync(this.at('ca.key'), key.export({ type: 'pkcs8', format: 'pem' }))
  }
}

const ecKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-384' }).privateKey
const daysLeft = ({ validTo }: X509Certificate): number => Math.round((Date.parse(validTo) - Date.now()) / DAY_MS)
const filesOf = (member: string, ...names: string[]): string[] => names.map((name) => `${member}/${name}`)
const MEMBER_FILES = ['ca.crt', 'etcd.env', 'peer.crt', 'peer.key', 'server.crt', 'server.key']

const made = new Pki()
await made.must('create m1=10.0.0.1 m2=fd00::2 m3=m3.example,10.0.0.3')

t.test('creates a CA, the client root, and certificates and settings for each member', async (t) => {
  const members = ['m1', 'm2', 'm3'].flatMap((name) => [name, ...filesOf(name, ...MEMBER_FILES)])
  const names = Object.keys(made.contents())
  t.strictSame(names, ['ca.crt', 'ca.key', ...members, 'root.crt', 'root.key'])
  t.equal(statSync(made.path).mode & 0o777, 0o700)
  for (const name of names.filter((each) => each.includes('.'))) {
    t.equal(statSync(made.at(name)).mode & 0o777, name.endsWith('.key') ? 0o600 : 0o644, name)
  }
  t.same([daysLeft(made.certificate('ca')), daysLeft(made.certificate('root'))], [3650, 365])
  t.match(made.certificate('root').toLegacyObject(), { ca: false, ext_key_usage: ['1.3.6.1.5.5.7.3.2'] })
  t.match(made.certificate('m3/server').subjectAltName, 'DNS:m3.example, IP Address:10.0.0.3, DNS:localhost')
  t.ok(made.certificate('m2/peer').checkIP('fd00::2'))
  t.has(made.settings('m2'), {
    ETCD_INITIAL_CLUSTER: 'm1=https://10.0.0.1:2380,m2=https://[fd00::2]:2380,m3=https://m3.example:2380',
    ETCD_INITIAL_CLUSTER_STATE: 'auto',
    ETCD_LISTEN_CLIENT_URLS: 'https://[fd00::2]:2379,https://127.0.0.1:2379',
  })
  t.has(made.settings('m3'), { ETCD_LISTEN_PEER_URLS: 'https://0.0.0.0:2380' })
})

t.test('a later run only adds, and its members join the cluster of the others', async (t) => {
  const pki = made.copy()
  rmSync(pki.at('m3'), { recursive: true })
  const changed = await pki.changedBy('create m1=10.0.0.1 m4=10.0.0.4 --client root,app --days 20')
  t.strictSame(changed, ['app.crt', 'app.key', 'm4', ...filesOf('m4', ...MEMBER_FILES)])
  t.has(pki.settings('m4'), {
    ETCD_INITIAL_CLUSTER: 'm1=https://10.0.0.1:2380,m2=https://[fd00::2]:2380,m4=https://10.0.0.4:2380',
    ETCD_INITIAL_CLUSTER_STATE: 'join',
    ETCD_INITIAL_CLUSTER_TOKEN: pki.settings('m1')['ETCD_INITIAL_CLUSTER_TOKEN'],
  })
  t.equal(daysLeft(pki.certificate('app')), 20)
})

t.test('without settings of the others, a new member gets none, and its own name for the peer port', async (t) => {
  const pki = made.copy()
  for (const name of ['m1', 'm2', 'm3']) rmSync(pki.at(`${name}/etcd.env`))
  t.match(await pki.must('create m4'), /Warning: .* --peer-cert-allowed-cn/)
  t.notOk('m4/etcd.env' in pki.contents())
  t.equal(pki.certificate('m4/peer').subject, 'CN=m4')
})

t.test('renewal keeps names and keys, unless it is asked for new keys', async (t) => {
  const pki = made.copy()
  const certificates = ['m1', 'm2', 'm3'].flatMap((name) => filesOf(name, 'peer.crt', 'server.crt'))
  t.strictSame(await pki.changedBy('renew --days 700'), [...certificates, 'root.crt'])
  const { subject, subjectAltName, keyUsage } = made.certificate('m3/peer')
  t.match(pki.certificate('m3/peer'), { subject, subjectAltName, keyUsage })
  t.equal(daysLeft(pki.certificate('m3/peer')), 700)
  t.strictSame(await pki.changedBy('renew m2 --new-keys'), filesOf('m2', ...MEMBER_FILES.slice(2)))
  t.equal(statSync(pki.at('m2/peer.key')).mode & 0o777, 0o600)
})

t.test('no certificate outlasts its CA, and an extended CA verifies the earlier ones', async (t) => {
  const [pki, key] = [new Pki(), ecKey()]
  await pki.writeCa([-1, 30], key)
  t.match(await pki.must('create m1 --client app'), /Warning: pki.ca.crt is valid until .* "quorate cert renew --ca"/)
  t.equal(daysLeft(pki.certificate('app')), 30)
  await pki.writeCa([-2, -1], key)
  for (const line of ['renew', 'create m2']) {
    t.match(await pki.run(line), { code: 1, output: /^Error: pki.ca.crt expired on .* "quorate cert renew --ca"/ })
  }
  t.strictSame(await pki.changedBy('renew --ca app'), ['app.crt', 'ca.crt', 'm1/ca.crt'])
  const [ca, earlier] = [pki.certificate('ca'), pki.certificate('m1/server')]
  t.same([daysLeft(ca), daysLeft(pki.certificate('app'))], [3650, 365])
  t.ok(earlier.checkIssued(ca) && earlier.verify(ca.publicKey))
})

t.test('signs with a CA of RSA or Ed25519', async (t) => {
  for (const { privateKey, publicKey } of [
    generateKeyPairSync('rsa', { modulusLength: 2048 }),
    generateKeyPairSync('ed25519'),
  ]) {
    const pki = new Pki()
    await pki.writeCa([-1, 1000], privateKey)
    await pki.must('create --client app')
    t.ok(pki.certificate('app').verify(publicKey), publicKey.asymmetricKeyType!)
  }
})

t.test('a refusal names its cause, and changes nothing', async (t) => {
  const remove = (name: string) => (pki: Pki) => rmSync(pki.at(name))
  const write = (name: string, text: string) => (pki: Pki) => writeFileSync(pki.at(name), text)
  const only = (validity: [number, number], isCa: boolean) => (pki: Pki) => {
    rmSync(pki.path, { recursive: true })
    return pki.writeCa(validity, ecKey(), isCa)
  }
  const cases: [line: string, error: RegExp, prepare?: (pki: Pki) => unknown][] = [
    ['create', /needs a member/],
    ['renew --dir=', /--dir is empty/],
    ['create m4 ../m5', /invalid name "..\/m5"/],
    ['create m4 m5=10.0.0.5:2380', /invalid host "10.0.0.5:2380" of m5/],
    ['create m4 --days 0', /--days must be between/],
    ['create m4 --client M1', /the client M1 has the name of the member m1/],
    ['create m4=10.0.0.1', /m1 and m4 would both have the peer URL .* remove pki.m1/],
    ['create m4 m1=10.0.0.9', /server.crt exists, and is not for 10.0.0.9. .* remove pki.m1/],
    ['renew m1 m9', /no member or client "m9"/],
    ['create m4', /ca.key is missing/, remove('ca.key')],
    ['renew', /m2.peer.crt is missing. .* remove pki.m2/, remove('m2/peer.crt')],
    ['create m2=fd00::2', /m2.etcd.env is missing/, remove('m2/etcd.env')],
    ['create m4', /root.key has no usable key/, write('root.key', made.read('root.key').slice(0, 99))],
    ['renew', /ca.key is not the key of pki.ca.crt/, write('ca.key', made.read('root.key'))],
    ['renew --ca', /m1.server.crt comes from another CA/, (pki) => pki.writeCa([-1, 9])],
    ['create m4', /ca.crt may not sign certificates/, only([-1, 9], false)],
    ['create m4', /ca.crt is not valid before/, only([1, 9], true)],
    [
      'create m4',
      /differ in ETCD_INITIAL_CLUSTER_TOKEN/,
      write('m2/etcd.env', made.read('m2/etcd.env').replace('TOKEN=', '$&x')),
    ],
    // These two fail after other files have been written.
    ['renew --new-keys', /root.crt.new is in the way/, write('root.crt.new', '')],
    ['create m4 m5', /pki.m5.etcd.env: not a directory/, write('m5', '')],
  ]
  for (const [line, error, prepare] of cases) {
    const pki = made.copy()
    await prepare?.(pki)
    const before = pki.contents()
    const { code, output } = await pki.run(line)
    t.match(output, new RegExp(`^Error: .*${error.source}.*\\n$`), line)
    t.not(code, 0)
    t.strictSame(pki.contents(), before)
  }
})

t.test('etcd and etcdctl accept new and renewed certificates', { skip: missing('etcd', 'etcdctl') }, async (t) => {
  const pki = new Pki()
  await pki.must('create m1=127.0.0.1 m2=localhost')
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()]
  const urls = ['127.0.0.1:2379', '127.0.0.1:2380', 'localhost:2379', 'localhost:2380']
  const members = (['reference', 'quorate'] as const).map((kind, i) => {
    const name = `m${i + 1}`
    const own = (value: string): string =>
      urls
        .reduce(
          (text, url, at) => text.replaceAll(url, url.replace(/\d+$/, String(ports[at]))),
          value.replace('0.0.0.0', 'localhost'),
        )
        .replace('/etc/quorate', pki.at(name))
    const settings = Object.fromEntries(Object.entries(pki.settings(name)).map(([key, value]) => [key, own(value)]))
    // etcd has no automatic bootstrap.
    const env = { ...cleanEnvironment(), ...settings, ETCD_INITIAL_CLUSTER_STATE: 'new' }
    const [path, first] = serverCommand(kind)
    return workbench.spawn(path, [...first, '--data-dir', join(workbench.directory(), name)], { env })
  })
  await waitFor('both members', () => members.every(({ stderr }) => stderr.includes(READY_LINE)), {
    detail: () => members.map(({ stderr }) => stderr.slice(-2000)).join('\n'),
  })
  const putEverywhere = async (): Promise<void> => {
    const tls = ['--cacert', pki.at('ca.crt'), '--cert', pki.at('root.crt'), '--key', pki.at('root.key')]
    for (const url of [`https://127.0.0.1:${ports[0]}`, `https://localhost:${ports[2]}`]) {
      t.match(
        await etcdctl(url, [...tls, '--dial-timeout=20s', '--command-timeout=20s', 'put', 'a', 'b']),
        { stdout: 'OK\n' },
        url,
      )
    }
  }
  await putEverywhere()
  await pki.must('renew --ca --new-keys')
  await putEverywhere()
})
