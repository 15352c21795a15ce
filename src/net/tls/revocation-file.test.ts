import { X509Certificate } from 'node:crypto'
import { rmSync, truncateSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { whileUnreadable } from '#support/host/unreadable.ts'
import { rejects } from '#support/match.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { revocationList } from '#support/net/tls/der-writer.ts'
import { MalformedDer, revokedSerialsIn } from '../../trust/index.ts'
import { RevocationFile } from './revocation-file.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())
const MALFORMED = 'x509: malformed crl'
const long = revocationList(Array.from({ length: 100_000 }, (_, i) => i + 1))

function fileWith(name: string, content: Uint8Array): RevocationFile {
  writeFileSync(lab.path(name), content)
  return new RevocationFile(lab.path(name))
}

t.test('reads a list, and again after each change', async (t) => {
  lab.createCa('ca')
  lab.certificate('ca', 'a')
  lab.revoke('ca')
  const file = new RevocationFile(lab.path('ca.crl'))
  t.same([...(await file.serials())], [], 'a list without entries')
  lab.revoke('ca', 'a')
  const serial = new X509Certificate(lab.read('a.crt')).serialNumber
  t.same([...(await file.serials())], [serial.toLowerCase().replace(/^0+/, '')])
  const broken = [Buffer.alloc(0), Buffer.from([0x30, 0x80]), lab.read('ca.crl').subarray(5)]
  for (const content of broken) {
    writeFileSync(file.path, content)
    t.equal(file.problem(), MALFORMED)
    await rejects(t, file.serials(), { message: MALFORMED })
  }
  truncateSync(file.path, 33 * 1024 * 1024)
  t.match(file.problem(), /is larger than/)
  rmSync(file.path)
  t.match(file.problem(), /no such file or directory/)
  lab.revoke('ca')
  t.equal(file.problem(), undefined)
})

t.test('a renewed list that could not be read is loaded as soon as it can be', async (t) => {
  const file = fileWith('renewed', revocationList([1]))
  await file.serials()
  writeFileSync(file.path, revocationList([1, 2]))
  const problem = whileUnreadable(file.path, () => file.problem())
  t.match(problem, /permission denied/)
  t.same([...(await file.serials())], ['1', '2'])
})

t.test('decodes 100,000 entries once, over many turns', async (t) => {
  const file = fileWith('long', long)
  let turns = 0
  let counter = setImmediate(function count() {
    turns++
    counter = setImmediate(count)
  })
  const [first, second] = await Promise.all([file.serials(), file.serials()])
  clearImmediate(counter)
  t.same([first.size, first.has('1'), first.has((100_000).toString(16)), turns >= 40], [100_000, true, true, true])
  t.ok(first === second && first === (await file.serials()))
})

t.test('a list that is malformed at its end is decoded once too', async (t) => {
  const damaged = Buffer.from(long)
  damaged[damaged.lastIndexOf('260101000000Z') - 2] = 0x04
  const file = fileWith('damaged', damaged)
  const failure = (): Promise<unknown> => file.serials().catch((error: unknown) => error)
  t.ok((await failure()) === (await failure()))
  t.equal(file.problem(), MALFORMED)
})

t.test('a client never gets the part of a list that was replaced while it was decoded', async (t) => {
  const file = fileWith('replaced', long)
  const waiting = file.serials()
  writeFileSync(file.path, revocationList([0, 128, -5]))
  t.equal(file.problem(), undefined)
  t.same([...(await waiting)], ['0', '80', '5'])
})

t.test('a changed byte is called malformed, or changes at most one serial number', async (t) => {
  const serials = [1, 200, 70_000, 5]
  const outcomes = new Set<string>()
  for (const seed of seedsToRun(2000)) {
    const random = seededRandom(seed)
    const bytes = revocationList(serials)
    const at = random.below(bytes.length)
    bytes[at]! ^= 1 + random.below(255)
    try {
      const found = [...revokedSerialsIn(bytes)]
      const lost = serials.filter((serial) => !found.includes(serial.toString(16)))
      outcomes.add(lost.length <= 1 ? 'read' : `SEED=${seed} lost ${lost.length}`)
    } catch (error) {
      outcomes.add(error instanceof MalformedDer ? 'malformed' : `SEED=${seed} ${String(error)}`)
    }
  }
  t.same([...outcomes].sort(), ['malformed', 'read'])
})
