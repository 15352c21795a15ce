import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { compressed, framed } from '#support/kubernetes.ts'
import { decompressed } from './compression.ts'

const BYTES_MAX = 1472 * 1024
const isUnread = (value: Uint8Array): boolean => decompressed(value) === value
const textOf = (value: Uint8Array): string => Buffer.from(decompressed(value)).toString()

t.test('reads the frames that Kubernetes pins in its own tests', async (t) => {
  const deflated =
    '006b3873013c0c8d998001bcc7b10900300804c055b240c84ec1af44145e0bb7770bcbd3fab86c26ec85cbd9f6040000ffff'
  t.equal(textOf(Buffer.from('006b38730051be280e68656c6c6f', 'hex')), 'hello')
  t.equal(textOf(Buffer.from(deflated, 'hex')), 'kube-system/pod '.repeat(8))
})

t.test('the size is bounded, whatever a frame declares', async (t) => {
  t.equal(decompressed(compressed('a'.repeat(BYTES_MAX))).length, BYTES_MAX)
  t.ok(isUnread(compressed('a'.repeat(BYTES_MAX + 1))))
  t.ok(isUnread(compressed(Buffer.alloc(20_000_000), 100)), 'longer than declared')
  t.ok(isUnread(compressed('abc', 2)), 'by one byte')
  t.ok(isUnread(compressed('abc', 4)), 'shorter than declared')
  t.ok(isUnread(compressed('abc', 2 ** 31)))
  t.ok(isUnread(compressed(compressed('abc'))), 'a frame in a frame')
  t.ok(isUnread(framed(2, compressed('abc').subarray(9))), 'a future algorithm')
})

t.test('any content comes back, no damaged frame is read, and no body throws', async (t) => {
  const random = seededRandom()
  const wrong = []
  let readBodies = 0
  for (let i = 0; i < 3000; i++) {
    const content = Buffer.alloc(1 + random.below(random.pick([200, 200, 40_000])), random.bytes(1 + random.below(40)))
    const frame = random.chance(80) ? compressed(content) : framed(0, content)
    if (!content.equals(decompressed(frame))) wrong.push(`content ${i}`)
    const damaged = Buffer.from(random.chance(80) ? frame : frame.subarray(0, 1 + random.below(frame.length - 1)))
    damaged[random.below(damaged.length)]! ^= 1 + random.below(255)
    if (!isUnread(damaged)) wrong.push(`damage ${i}`)
    const resealed = framed(1, damaged.subarray(9))
    if (!isUnread(resealed)) readBodies++
    if (decompressed(resealed).length > BYTES_MAX) wrong.push(`size ${i}`)
  }
  t.same(wrong, [])
  t.ok(readBodies > 100 && readBodies < 2900, `${readBodies} damaged bodies were streams`)
})
