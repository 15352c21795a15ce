// The end of each certificate in use, in /metrics and in `quorate status`.
import { X509Certificate } from 'node:crypto'
import { renameSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { getFromMember } from '#src/net/index.js'
import { matches } from '#support/match.js'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.js'
import { freePort } from '../../support/ports.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { HANG_MS } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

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
