// Compares the reader of PEM with Go's, and a member's use of it with etcd's.
import { execFileSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import t from 'tap'
import { decodePem, encodePem } from '#src/base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { QUICK_START, missingReference } from '../../support/reference-etcd.ts'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { HARMFUL, HARMLESS } from './saved-forms.ts'

const EDITS = Object.entries({ ...HARMLESS, ...HARMFUL })
const STRAYS = [...' \t\r\n:=-#A\0\ufeff\u2028', '\r\n', 'a: b\n', '-----BEGIN KEY-----\n', '\n-----END KEY-----\n']

t.test("finds the blocks that Go's encoding/pem finds", { skip: missing('go') }, async (t) => {
  const seeds = seedsToRun(20_000)
  const texts = seeds.map((seed) => {
    const { below, pick, bytes, chance } = seededRandom(seed)
    const block = (): string => encodePem([{ type: pick(['KEY', 'X509 CRL']), der: bytes(pick([0, 1, 2, 3, 50])) }])
    let text = Array.from({ length: 1 + below(3) }, () => (chance(50) ? block() : pick(EDITS)[1](block()))).join('')
    for (let left = below(4); left > 0; left--) {
      // Most rules concern the ends of lines.
      const at = Math.max(0, chance(50) ? below(text.length) : text.indexOf('\n', below(text.length)) + below(2))
      text = text.slice(0, at) + (chance(70) ? pick(STRAYS) : '') + text.slice(at + below(2))
    }
    return chance(20) ? text.replaceAll('\n', '\r\n') : text
  })
  const program = join(repositoryRoot, 'test/compat/files/pem.go')
  const output = execFileSync(mustFindTool('go'), ['run', program], { input: JSON.stringify(texts), maxBuffer: 1e9 })
  const theirs = JSON.parse(output.toString()) as string[]
  const differing = texts.flatMap((text, i) => {
    // The one difference that `decodePem` states.
    if (/-----BEGIN [^\n]*\n([^\n]*:[^\n]*\n)*-----END [^\n]*:/.test(text)) return []
    const ours = decodePem(text).blocks.map(({ type, der }) => `${type} ${der.toString('hex')};`)
    return ours.join('') === theirs[i] ? [] : `SEED=${seeds[i]}: ${JSON.stringify(text)}`
  })
  t.same(differing.slice(0, 5), [])
  t.ok(theirs.includes('') && theirs.some((found) => found.split(';').length > 3))
})

t.test('a member and etcd', { skip: missingOpenssl || missingReference('3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  const put = (name: string, text: string): void => {
    writeFileSync(lab.path('new'), text)
    renameSync(lab.path('new'), lab.path(name))
  }
  for (const name of ['a', 'b', ...EDITS.keys()]) lab.createCa(`${name}`)
  const blocks = EDITS.map(([, edit], i) => edit(lab.text(`${i}.crt`)))
  put('cas', blocks.join(''))
  put('cert', lab.text('a.crt'))
  put('key', lab.text('a.key'))
  const files = ['cert-file=cert', 'key-file=key', 'trusted-ca-file=cas']
  const flags = [...QUICK_START, ...files.map((flag) => `--${flag.replace('=', `=${lab.directory}/`)}`)]
  const { reference, subject } = await workbench.startBoth({ clientScheme: 'https', flags })

  /** Returns the name in the server's certificate if it responds to this client. */
  const visit = ({ clientPort: port }: Server, client: number): Promise<unknown> =>
    new Promise((resolve) => {
      const pair = { cert: lab.read(`${client}.crt`), key: lab.read(`${client}.key`) }
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...pair })
      socket.on('error', () => undefined).on('close', () => resolve(undefined))
      socket.once('data', () => resolve(socket.getPeerCertificate().subject.CN))
      socket.write('GET /version HTTP/1.0\r\n\r\n')
    })

  t.test('trust the same CAs of a bundle, and the member names the line of each other one', async (t) => {
    for (const [i, [how]] of EDITS.entries()) {
      const wanted = how in HARMLESS ? 'a' : undefined
      t.same([await visit(reference, i), await visit(subject, i)], [wanted, wanted], how)
      const line = blocks.slice(0, i).join('').split('\n').length
      t.equal(subject.log.includes(`"cause":"line ${line}: `), how in HARMFUL, how)
    }
  })

  t.test('take the same renewed certificates', async (t) => {
    let current = 'a'
    for (const [how, edit] of EDITS) {
      const next = current === 'a' ? 'b' : 'a'
      put('cert', edit(lab.text(`${next}.crt`)))
      put('key', edit(lab.text(`${next}.key`)))
      if (how in HARMLESS) current = next
      // With unusable files etcd fails, and the member keeps the last good ones.
      const wanted = [how in HARMLESS ? current : undefined, current]
      t.same([await visit(reference, 0), await visit(subject, 0)], wanted, how)
    }
  })

  t.test('a running member drops a CA that is commented out, also its last one', async (t) => {
    for (const how of ['commented out', 'BEGIN commented out', 'END commented out']) {
      put('cas', lab.text('0.crt') + lab.text('1.crt'))
      t.ok(await visit(subject, 1))
      put('cas', lab.text('0.crt') + HARMFUL[how]!(lab.text('1.crt')))
      t.notOk(await visit(subject, 1), how)
    }
    put('cas', HARMFUL['commented out']!(lab.text('0.crt')))
    t.notOk(await visit(subject, 0))
    await waitFor('the warning', () => subject.log.includes('the CA file trusts nobody'))
  })
})
