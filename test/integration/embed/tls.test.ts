// Certificates of the client: renewed files, servers named by an address, and unusable CAs.
import { copyFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { connect, startEtcd } from '#src/index.ts'
import { rejects } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { relayTo } from './relay.ts'

t.test('TLS', { skip: missingOpenssl }, async (t) => {
  const lab = new CertificateLab()
  for (const ca of ['old', 'new']) {
    lab.createCa(ca)
    lab.certificate(ca, `${ca}-server`)
    lab.certificate(ca, `${ca}-client`)
  }
  const start = (name: string) =>
    startEtcd({
      listenClientUrls: 'https://127.0.0.1:0',
      certFile: lab.path(`${name}-server.crt`),
      keyFile: lab.path(`${name}-server.key`),
      trustedCaFile: lab.path(`${name}.crt`),
      clientCertAuth: true,
    })
  const [before, after] = await Promise.all([start('old'), start('new')])
  const warnings: string[] = []
  const onWarning = ({ message }: Error): void => void warnings.push(message)
  process.on('warning', onWarning)
  t.teardown(async () => {
    process.off('warning', onWarning)
    await Promise.all([before.close(), after.close()])
    lab.close()
  })
  const tls = { caFile: lab.path('ca.pem'), certFile: lab.path('own.crt'), keyFile: lab.path('own.key') }
  const install = (name: string): void => {
    copyFileSync(lab.path(`${name}.crt`), tls.caFile)
    copyFileSync(lab.path(`${name}-client.crt`), tls.certFile)
    copyFileSync(lab.path(`${name}-client.key`), tls.keyFile)
  }

  t.test('files are reloaded for each connection; mismatched ones are ignored', async (t) => {
    install('old')
    const relay = await relayTo(before.endpoint)
    const client = await connect({ endpoints: relay.endpoint.replace('http:', 'https:'), tls })
    await client.put('a', 'before')
    relay.cut()
    writeFileSync(tls.certFile, 'half a file')
    t.equal((await client.get('a'))?.value, 'before')
    install('new')
    relay.lead(after.endpoint)
    relay.cut()
    t.equal(await client.get('a'), undefined, 'the server with the new certificates')
    await client.close()
    relay.close()
  })

  t.test('options that can never work fail without waiting for the timeout', async (t) => {
    install('old')
    await rejects(t, connect({ endpoints: [after.endpoint, after.endpoint], tls, timeoutMs: 3_600_000 }), {
      code: 'UNAVAILABLE',
      message: /^no connection to https:.*certificate/,
    })
    writeFileSync(tls.caFile, '-----BEGIN CERTIFICATE-----\nYQ==\n-----END CERTIFICATE-----\n')
    for (const [options, name] of [
      [tls, `tls.caFile: ${tls.caFile}`],
      [{ ca: 'x' }, 'tls.ca'],
    ] as const) {
      await rejects(
        t,
        connect({ endpoints: after.endpoint, tls: options }),
        new TypeError(`${name}: no certificate in PEM format`),
      )
    }
  })

  t.test('a server may be named by its address', async (t) => {
    t.same(warnings, [])
  })
})
