// Starts real etcd and quorate, each with a plain and a TLS address.
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { freePort } from '../../support/ports.ts'
import { type ServerKind, subjectKind } from '../../support/server.ts'
import type { Workbench } from '../../support/workbench.ts'
import type { CurlTarget } from './curl.ts'

export interface Side {
  readonly clear: CurlTarget
  readonly secure: CurlTarget
}

export const startSides = (workbench: Workbench): Promise<[reference: Side, subject: Side]> => {
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const start = async (kind: ServerKind): Promise<Side> => {
    const [clear, secure] = [`http://127.0.0.1:${await freePort()}`, `https://127.0.0.1:${await freePort()}`]
    await workbench.start(kind, {
      version: '3.5',
      flags: [
        ...['--listen-client-urls', `${clear},${secure}`, '--advertise-client-urls', 'http://127.0.0.1:2379'],
        ...['--cert-file', lab.path('server.crt'), '--key-file', lab.path('server.key'), '--bcrypt-cost', '4'],
      ],
    })
    return { clear: { url: clear }, secure: { url: secure, options: ['--cacert', lab.path('ca.crt')] } }
  }
  return Promise.all([start('reference'), start(subjectKind)])
}
