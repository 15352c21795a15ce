// The end of each certificate in use, in /metrics and in `quorate status`, and a CA file that ends its trust early.
import { X509Certificate } from 'node:crypto'
import { renameSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { getFromMember } from '#src/net/index.ts'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('reports each certificate and CA once, and follows replaced files', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  for (const name of ['server', 'peer']) lab.certificate('ca', name)
  lab.openssl('req', '-x509', '-subj', '/CN=old', '-days', '3', '-key', 'ca.key', '-out', 'old.crt')
  writeFileSync(lab.path('trusted'), ['ca', 'old', 'old'].map((name) => lab.text(`${name}.crt`)).join(''))
  const { url } = await workbench.start('quorate', {
    clientScheme: 'https',
    flags: [
      ...[`--cert-file=${lab.path('server.crt')}`, `--key-file=${lab.path('server.key')}`],
      ...[`--peer-cert-file=${lab.path('peer.crt')}`, `--peer-key-file=${lab.path('peer.key')}`],
      ...[`--peer-trusted-ca-file=${lab.path('trusted')}`, `--listen-peer-urls=https://127.0.0.1:${await freePort()}`],
    ],
  })
  const reported = async (): Promise<string[]> => {
    const { body } = await getFromMember(url, '/metrics', HANG_MS, { ca: lab.read('ca.crt') })
    return [...(body.match(/(?<=^quorate_certificate_expiry_timestamp_seconds)\{.*/gm) ?? [])].map(withNumber).sort()
  }
  const withNumber = (line: string): string => line.replace(/\S+$/, (value) => `${Number(value)}`)
  const series = (name: string, file = `${name}.crt`): string => {
    const { serialNumber, validTo } = new X509Certificate(lab.read(`${name}.crt`))
    const labels = `file="${lab.path(file)}",serial="${serialNumber.toLowerCase()}",subject="CN=${name}"`
    return `{${labels}} ${Date.parse(validTo) / 1000}`
  }
  const warnings = async (): Promise<string[]> => {
    const { stdout } = await quorateCommand(workbench, [
      'status',
      `--endpoints=${url}`,
      `--cacert=${lab.path('ca.crt')}`,
    ])
    return stdout.replace(/\s+/g, ' ').match(/CN=\w+(?= in \S+ expires at)/g) ?? []
  }
  const lasting = [series('peer'), series('server'), series('ca', 'trusted')]
  t.same(await reported(), [...lasting, series('old', 'trusted')].sort())
  t.same(await warnings(), ['CN=old'])
  const journal = await getFromMember(url, '/quorate/journal', HANG_MS, { ca: lab.read('ca.crt') })
  matches(t, JSON.parse(journal.body), { problems: [{ name: 'certificate-expiring', text: /^CN=old in / }] })

  writeFileSync(lab.path('next'), lab.text('ca.crt'))
  renameSync(lab.path('next'), lab.path('trusted'))
  t.same(await reported(), lasting.sort())
  t.same(await warnings(), [])
})

t.test('a CA file that stops trusting the peer certificate is a problem', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  for (const name of ['old', 'new']) lab.createCa(name)
  lab.certificate('old', 'peer')
  const trust = (...cas: string[]): void => {
    writeFileSync(lab.path('next'), cas.map((name) => lab.text(`${name}.crt`)).join(''))
    renameSync(lab.path('next'), lab.path('trusted'))
  }
  trust('new')
  const flags = [`--peer-cert-file=${lab.path('peer.crt')}`, `--peer-key-file=${lab.path('peer.key')}`]
  flags.push(`--peer-trusted-ca-file=${lab.path('trusted')}`)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, peerScheme: 'https', flags })
  const m1 = cluster.members[0]!
  const isListed = async (): Promise<boolean> =>
    (await (await fetch(`${m1.clientUrl}/quorate/journal`)).text()).includes('certificate-distrusted')
  t.notOk(await isListed(), 'a file that has always had only the CAs of other members')

  // Nothing connects meanwhile, so each reload is that of a check.
  trust('old')
  await waitFor('a reload', () => m1.log.includes('replaced TLS files are in force'))
  t.notOk(await isListed())
  trust('new')
  await waitFor('a warning', () => /"level":"warn".*no longer trusts.*"ca-file":"[^"]*trusted"/.test(m1.log))
  matches(t, await quorateCommand(workbench, ['status', `--endpoints=${m1.endpoint}`, '--command-timeout=60s']), {
    code: 0,
    stdout: /^ {2}m1: \S+trusted no longer trusts the peer certificate \S+peer\.crt, /m,
  })
  trust('old', 'new')
  await waitFor('the end of the problem', async () => !(await isListed()))
  t.equal(m1.log.match(/no longer trusts/g)?.length, 1, 'one warning')
})
