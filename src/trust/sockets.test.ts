// Runs: own process

import crypto from 'node:crypto'
import { once } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import type { AddressInfo } from 'node:net'
import tls from 'node:tls'
import t from 'tap'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { type ServerVerifyOptions, connectTrusted, deferredVerifyContext } from './sockets.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())
for (const name of ['ca', 'other']) lab.createCa(name)
for (const name of ['one', 'two']) lab.certificate('ca', name)
const pair = (name: string) => ({ cert: lab.text(`${name}.crt`), key: lab.text(`${name}.key`) })
const trusting = (ca: string): ServerVerifyOptions => ({ ...pair('two'), ca: [lab.text(`${ca}.crt`)] })

t.test('a repeated dial parses no file again, whether it admits or refuses the server', async (t) => {
  const server = tls.createServer(pair('one'), (socket) => socket.on('error', () => undefined).resume())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const { port } = server.address() as AddressInfo
  const admits = (ca: string): Promise<boolean> => {
    const socket = connectTrusted({ ...trusting(ca), host: '127.0.0.1', port })
    return once(socket, 'secureConnect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  }
  const contexts = t.capture(tls, 'createSecureContext', tls.createSecureContext)
  let parsedPems = 0
  crypto.X509Certificate = class extends crypto.X509Certificate {
    constructor(input: string | Uint8Array) {
      super(input)
      if (typeof input === 'string') parsedPems++
    }
  }
  syncBuiltinESMExports()
  t.same([await admits('ca'), await admits('other'), contexts().length, parsedPems > 0], [true, false, 2, true])
  parsedPems = 0
  t.same([await admits('ca'), await admits('other'), contexts().length, parsedPems], [true, false, 0, 0])
})

t.test('only equal settings share a context, and few contexts are kept', async (t) => {
  const others: ServerVerifyOptions[] = [
    trusting('other'),
    pair('one'),
    { cert: undefined, key: undefined },
    { minVersion: 'TLSv1.3' },
    { maxVersion: 'TLSv1.2' },
    { ciphers: 'ECDHE-RSA-AES128-GCM-SHA256' },
  ]
  const contextWith = (other?: ServerVerifyOptions) => deferredVerifyContext({ ...trusting('ca'), ...other })
  const first = contextWith()
  for (const other of others) t.same([contextWith(other) === first, contextWith() === first], [false, true])
  for (const other of others) contextWith(other)
  t.not(contextWith(), first)
})
