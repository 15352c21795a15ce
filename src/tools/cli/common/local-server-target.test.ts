import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import t from 'tap'
import { encodePem, readPem } from '../../../base/index.ts'
import { HandClock } from '#support/env.ts'
import { temporaryDirectory } from '#support/host.ts'
import { CONNECTION_FLAGS } from './connection.ts'
import { parseFlags } from './flags.ts'
import { localServerTarget } from './local-server-target.ts'

const directory = temporaryDirectory(t)
const certificate = (i: number): Buffer => Buffer.from(encodePem(readPem(Buffer.from(rootCertificates[i]!)).blocks))
const FILES = {
  cert: certificate(0),
  ca: certificate(1),
  key: Buffer.from(encodePem([{ type: 'PRIVATE KEY', der: Buffer.from('key') }])),
}
const fileOf = (name: keyof typeof FILES): string => {
  writeFileSync(join(directory, name), FILES[name])
  return join(directory, name)
}
const ENV = {
  ETCD_LISTEN_CLIENT_URLS: 'https://0.0.0.0:1',
  ETCD_CERT_FILE: fileOf('cert'),
  ETCD_KEY_FILE: fileOf('key'),
}
const pair = { cert: FILES.cert, key: FILES.key, problem: undefined }
const user = { name: 'root', password: 'secret' }
const given = {
  clock: new HandClock(),
  tls: undefined,
  user,
  headers: { token: 'secret' },
  dialTimeoutMs: 1,
  keepaliveTimeMs: 1,
  keepaliveTimeoutMs: 1,
}

function serverOf(env: Record<string, string>, ...args: string[]) {
  const parsed = parseFlags(CONNECTION_FLAGS, args)
  if (!('flags' in parsed)) throw new Error('wrong flags')
  return localServerTarget(given, parsed.flags, env)
}

t.test("presents the server's certificate, and verifies the other members with its CA", async (t) => {
  const { own, others, isAnonymous } = serverOf({ ...ENV, ETCD_TRUSTED_CA_FILE: fileOf('ca') })
  t.same([own.endpoint, own.tls, own.user], ['https://127.0.0.1:1', { ...pair, skipVerify: true }, user])
  t.same([others.tls, others.user, isAnonymous], [{ ...pair, ca: FILES.ca }, user, false])
})

t.test('sends no password or token to members that no CA can verify', async (t) => {
  const { own, others, isAnonymous } = serverOf(ENV)
  t.same([own.user, others.user, others.tls, isAnonymous], [user, undefined, { ...pair, skipVerify: true }, true])
  t.same([own.headers, others.headers], [given.headers, undefined])
})

t.test("a TLS flag turns the server's files off", async (t) => {
  const { own, others } = serverOf(ENV, '--cacert=other')
  t.equal(own.tls, given.tls)
  t.same(others, { ...given, given: [own.endpoint] })
})
