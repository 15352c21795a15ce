import type { PeerCertificate } from 'node:tls'
import t from 'tap'
import { hasAllowedName } from './tls-settings.ts'

t.test('allowed names match the last common name, and alternative names as in Go', async (t) => {
  const subjectaltname = 'DNS:*.a.test, DNS:x*.b.test, IP Address:0:0:0:0:0:0:0:1'
  const certificate = { subject: { CN: ['first', 'last'] }, subjectaltname } as unknown as PeerCertificate
  const names = ['first', 'last', 'm.a.test', 'xy.b.test', '::1', '::2']
  t.same(
    names.filter((name) => hasAllowedName(certificate, { allowedCommonNames: [name], allowedHostnames: [] })),
    ['last'],
  )
  t.same(
    names.filter((name) => hasAllowedName(certificate, { allowedCommonNames: [], allowedHostnames: [name] })),
    ['m.a.test', '::1'],
  )
})
