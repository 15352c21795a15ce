import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectPlain } from 'node:net'
import { type TLSSocket, connect } from 'node:tls'
import t, { type Test } from 'tap'
import { HandClock } from '#support/env.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { silentLogger } from '../../env/index.ts'
import { TrustedCas } from '../../trust/index.ts'
import { listenSpecs } from '../address.ts'
import { getFromMember } from '../http-client.ts'
import { ServicePort } from '../service-port.ts'
import { opensslCiphers } from './cipher-suites.ts'
import { CHECK_MS, GRACE_MS, OpenConnections, onDistrusted } from './open-connections.ts'
import { peerRequestOptions, startPeerTls, withOpenConnections } from './peer-tls.ts'
import { RevocationFile } from './revocation-file.ts'
import { tlsFiles, trustedCas } from './tls-files.ts'

const common = {
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  ciphers: opensslCiphers([]),
  allowedCommonNames: [],
  allowedHostnames: [],
} as const
const http = (_request: unknown, response: { end(): unknown }): void => void response.end()

/** Tells whether the other side still responds. */
function isOpen(socket: TLSSocket): Promise<boolean> {
  if (socket.destroyed) return Promise.resolve(false)
  return new Promise((resolve) => {
    const closed = (): void => resolve(false)
    socket.once('close', closed).once('data', () => resolve(socket.removeListener('close', closed) === socket))
    socket.write('HEAD / HTTP/1.1\r\nHost: member\r\n\r\n')
  })
}

/**
 * `a` and `b` are signed by the CA `old`, `c` by `new`, and `d` by `middle` below `old`. The files are those of a
 * listener that has a connection from each, or of a member that has dialed each.
 */
async function scene(t: Test, side: 'accepted' | 'dialed', trusted: readonly string[]) {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  for (const name of ['old', 'new']) lab.createCa(name)
  lab.certificate('old', 'middle', { isCa: true, usage: '', names: '' })
  const signers = { a: 'old', b: 'old', c: 'new', d: 'middle', unused: 'old' }
  for (const [name, ca] of Object.entries(signers)) lab.certificate(ca, name)
  writeFileSync(lab.path('d.crt'), lab.text('d.crt') + lab.text('middle.crt'))
  lab.revoke('old', 'unused')
  const caFile = lab.path('trusted.crt')
  const pemOf = (...cas: readonly string[]): string => cas.map((name) => lab.text(`${name}.crt`)).join('')
  const trust = (...cas: readonly string[]): void => writeFileSync(caFile, pemOf(...cas))
  trust(...trusted)

  const clock = new HandClock({ turns: 'process' })
  const [cas, revoked] = [trustedCas(caFile), new RevocationFile(lab.path('old.crl'))]
  const pair = (name: string) => tlsFiles(lab.path(`${name}.crt`), lab.path(`${name}.key`))
  const listen = async (name: string, requireClientCert: boolean): Promise<number> => {
    const tls = { ...common, material: pair(name), clientCas: cas, requireClientCert, revoked, clientNames: undefined }
    const specs = listenSpecs(['https://127.0.0.1:0'])
    const port = new ServicePort({ specs, tls, clock, logger: silentLogger, endpoint: 'peer', connectionsMax: 100 })
    t.teardown(() => void port.close(0))
    await port.open()
    port.serve({ http })
    return port.listeners[0]!.port
  }
  const dialing = withOpenConnections(
    { ...common, material: undefined, cas, verifyServer: true, serverName: undefined },
    { revoked, clock, logger: silentLogger },
  )
  const own = side === 'accepted' ? await listen('a', true) : 0
  const sockets = new Map<string, TLSSocket>()
  const open = async (...names: readonly string[]): Promise<void> => {
    for (const name of names) {
      let socket: TLSSocket
      if (side === 'accepted') {
        const { cert, key } = pair(name)()
        const files = { cert: Buffer.from(cert), key: Buffer.from(key) }
        socket = connect({ ...files, host: '127.0.0.1', port: own, rejectUnauthorized: false })
      } else {
        const plain = connectPlain(await listen(name, false), '127.0.0.1')
        await once(plain, 'connect')
        socket = (await startPeerTls(plain, dialing, '127.0.0.1')) as TLSSocket
      }
      socket.on('error', () => undefined)
      t.teardown(() => void socket.destroy())
      sockets.set(name, socket)
      if (!(await isOpen(socket))) throw new Error(`${name} was refused`)
    }
  }
  const check = async (): Promise<void> => {
    await clock.advance(CHECK_MS)
    // The sweep may need a turn for each connection.
    for (let turn = 0; turn < 2 * sockets.size; turn++) await clock.yieldTurn()
  }
  /** Returns the connections that are open after some checks and the time for leaving. */
  const after = async (checks: number): Promise<string> => {
    for (let i = 0; i < checks + GRACE_MS / CHECK_MS; i++) await check()
    let names = ''
    for (const [name, socket] of sockets) if (await isOpen(socket)) names += name
    return names
  }
  return { lab, caFile, pemOf, trust, open, check, after, listen, dialing, sockets }
}

t.test('a connection is asked to leave before it is closed', async (t) => {
  const { lab, open, check, sockets } = await scene(t, 'dialed', ['old'])
  await open('a', 'b')
  const leaving: string[] = []
  for (const [name, socket] of sockets) onDistrusted(socket, () => leaving.push(name))
  lab.revoke('old', 'b')
  for (let i = 0; i < 3 && leaving.length === 0; i++) await check()
  t.same([leaving, await isOpen(sockets.get('b')!)], [['b'], true])
})

for (const side of ['accepted', 'dialed'] as const) {
  t.test(`${side}: a connection ends when its certificate or its intermediate CA is revoked`, async (t) => {
    const { lab, open, after } = await scene(t, side, ['old', 'new'])
    await open('a', 'b', 'c', 'd')
    t.equal(await after(3), 'abcd')
    lab.revoke('old', 'b')
    t.equal(await after(1), 'abcd', 'one check is not enough')
    t.equal(await after(0), 'acd')
    lab.revoke('old', 'middle')
    t.equal(await after(2), 'ac')
    await t.rejects(open('b'), /refused|revoked/, 'nor does it get a new one')
    await t.rejects(open('d'))
  })

  t.test(`${side}: a change of the CA ends only the connections of the old one, in its last round`, async (t) => {
    const { trust, open, after } = await scene(t, side, ['old'])
    await open('a', 'd')
    trust('old', 'new')
    await open('c')
    t.equal(await after(3), 'adc')
    trust('new')
    t.equal(await after(1), 'adc')
    t.equal(await after(1), 'c')
  })

  t.test(`${side}: a connection stays while any CA above it is trusted`, async (t) => {
    const { lab, trust, open, after } = await scene(t, side, ['middle'])
    await open('d')
    for (const cas of [['old'], ['middle', 'new'], ['middle'], ['old', 'new']]) {
      trust(...cas)
      lab.revoke('old', 'a')
      t.equal(await after(2), 'd', cas.join())
    }
    trust('new')
    t.equal(await after(2), '')
  })

  t.test(`${side}: files that are half written or missing end nothing`, async (t) => {
    const { lab, caFile, pemOf, trust, open, check, after } = await scene(t, side, ['new', 'old'])
    await open('a', 'c')
    const [whole, first] = [pemOf('new', 'old'), pemOf('new').length]
    // The valid file with only its first CA is the last good one during the stalls that follow it.
    for (const length of [0, first, first + 5, first + 200]) {
      writeFileSync(caFile, whole.slice(0, length))
      if (length === first) await check()
      else t.equal(await after(3), 'ac', `${length} bytes`)
    }
    rmSync(caFile)
    t.equal(await after(3), 'ac')
    trust('new', 'old')
    lab.revoke('old', 'a')
    const list = lab.path('old.crl')
    writeFileSync(list, readFileSync(list).subarray(0, -10))
    t.equal(await after(3), 'ac')
    rmSync(list)
    t.equal(await after(3), 'ac')
    trust('old')
    t.equal(await after(2), 'a', 'the CA file counts without the list')
  })
}

t.test('requests to a revoked peer are refused, also while the list cannot be read', async (t) => {
  const { lab, listen, dialing } = await scene(t, 'dialed', ['old'])
  const get = async (name: string) =>
    getFromMember(`https://127.0.0.1:${await listen(name, false)}`, '/', 30_000, peerRequestOptions(dialing))
  lab.revoke('old', 'b')
  await t.rejects(get('b'), /certificate serial \w+ revoked/)
  rmSync(lab.path('old.crl'))
  await t.rejects(get('b'), /certificate serial \w+ revoked/)
  t.equal((await get('a')).status, 200)
})

/** Stands in for connections, of which a process may not be allowed to open thousands. */
function crowd(t: Test) {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  for (const name of ['old', 'new']) lab.createCa(name)
  const clock = new HandClock()
  const counts = { reads: 0, asked: 0, closed: 0 }
  const file = { pems: [lab.text('old.crt')] }
  const cas = () => (counts.reads++, file.pems)
  const connections = new OpenConnections({ cas, revoked: undefined, clock, logger: silentLogger })
  const onClose: (() => void)[] = []
  const add = (trusted: TrustedCas): void => {
    const socket = {
      getPeerX509Certificate: () => undefined,
      once: (_event: string, listener: () => void) => onClose.push(listener),
      emit: () => counts.asked++,
      destroy: () => counts.closed++,
    }
    connections.add(socket as unknown as TLSSocket, trusted, undefined)
  }
  const [old, next] = [new TrustedCas(file.pems), new TrustedCas([lab.text('new.crt')])]
  return { clock, counts, add, onClose, old, next, replace: () => (file.pems = [lab.text('new.crt')]) }
}

t.test('judges 2,000 connections in slices, and reads no file without connections', async (t) => {
  const { clock, counts, add, onClose, old, replace } = crowd(t)
  await clock.advance(3 * CHECK_MS)
  t.equal(counts.reads, 0)
  for (let i = 0; i < 2000; i++) add(old)
  await clock.advance(3 * CHECK_MS)
  t.equal(counts.closed, 0)
  replace()
  let most = 0
  // Each step looks at the clock, and takes about as long as a signature.
  clock.lookMs = 0.2
  const turn = clock.turn.bind(clock)
  clock.turn = async () => {
    const before = counts.asked + counts.closed
    const hasRun = await turn()
    most = Math.max(most, counts.asked + counts.closed - before)
    return hasRun
  }
  await clock.until(() => counts.closed === 2000)
  t.equal(counts.asked, 2000)
  t.ok(most > 0 && most <= 100, `${most} in one turn`)
  for (const close of onClose) close()
  counts.reads = 0
  await clock.advance(3 * CHECK_MS)
  t.equal(counts.reads, 0)
})

t.test('a handshake that began before the CA was removed, and ends after the sweep, is judged too', async (t) => {
  const { clock, counts, add, old, next, replace } = crowd(t)
  replace()
  add(next)
  await clock.advance(3 * CHECK_MS)
  t.equal(counts.closed, 0)
  add(old)
  await clock.advance(CHECK_MS + GRACE_MS)
  t.equal(counts.closed, 1)
})
