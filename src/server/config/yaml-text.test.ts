import t from 'tap'
import { runSeed, seededRandom } from '#support/base.js'
import { decodeYaml } from './yaml-text.js'

const TEXT = 'name: näme 𐍈 €\n# c\n'

const utf16 = (text: string, order: 'little' | 'big'): Uint8Array => {
  const bytes = Buffer.from(`\ufeff${text}`, 'utf16le')
  return order === 'little' ? bytes : bytes.swap16()
}

t.test('detects UTF-8 and UTF-16 by the byte-order mark', async (t) => {
  const files = [Buffer.from(TEXT), Buffer.from(`\ufeff${TEXT}`), utf16(TEXT, 'little'), utf16(TEXT, 'big')]
  for (const bytes of files) t.same(decodeYaml(bytes), { ok: true, value: TEXT })
  t.same(decodeYaml(new Uint8Array()), { ok: true, value: '' })
  t.same(decodeYaml(utf16('', 'big')), { ok: true, value: '' })
})

t.test('converts every line break of YAML 1.1 to a line feed', async (t) => {
  const decoded = (text: string): unknown => decodeYaml(Buffer.from(text))
  t.same(decoded('a\rb\r\nc\r\r\nd\u0085e\u2028f\u2029'), { ok: true, value: 'a\nb\nc\n\nd\ne\nf\n' })
  t.same(decodeYaml(utf16('a\r\nb\r', 'little')), { ok: true, value: 'a\nb\n' })
})

t.test('refuses invalid bytes and names their position', async (t) => {
  const cases: [number[], string][] = [
    [[0x61, 0xe4, 0x62, 0x0a], 'invalid trailing UTF-8 octet (line 2, byte 4 of the file)'],
    [[0xe4], 'incomplete UTF-8 octet sequence (line 2, byte 3 of the file)'],
    [[0xff], 'invalid leading UTF-8 octet (line 2, byte 3 of the file)'],
    [[0xc0, 0xaf], 'invalid length of a UTF-8 sequence (line 2, byte 3 of the file)'],
    [[0xed, 0xa0, 0x80], 'invalid Unicode character (line 2, byte 3 of the file)'],
    [[0xf4, 0x90, 0x80, 0x80], 'invalid Unicode character (line 2, byte 3 of the file)'],
    [[0x00], 'control characters are not allowed (line 2, byte 3 of the file)'],
    [[0xc2, 0x81], 'control characters are not allowed (line 2, byte 3 of the file)'],
  ]
  for (const [bytes, error] of cases) t.same(decodeYaml(Uint8Array.from([0x61, 0x0a, ...bytes])), { ok: false, error })
  const wide: [number[], string][] = [
    [[0x41], 'incomplete UTF-16 character'],
    [[0x00, 0xdc, 0x41, 0x00], 'unexpected low surrogate area'],
    [[0x00, 0xd8, 0x41, 0x00], 'expected low surrogate area'],
    [[0x00, 0xd8], 'incomplete UTF-16 surrogate pair'],
  ]
  for (const [bytes, why] of wide) {
    const error = `${why} (line 1, byte 3 of the file)`
    t.same(decodeYaml(Uint8Array.from([0xff, 0xfe, ...bytes])), { ok: false, error })
  }
})

t.test('accepts the same UTF-8 as the decoder of the platform', async (t) => {
  const seed = runSeed()
  const random = seededRandom(seed).fraction
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const pool = [0x41, 0x0a, 0x20, 0x7e, 0xc3, 0xa4, 0xe2, 0x82, 0xac, 0xf0, 0x90, 0x8d, 0x88, 0xed, 0xbf, 0xff]
  let texts = 0
  for (let i = 0; i < 20_000; i++) {
    const bytes = Uint8Array.from({ length: 1 + Math.floor(random() * 6) }, () => pool[Math.floor(random() * 16)]!)
    let expected: string | undefined
    try {
      expected = decoder.decode(bytes)
    } catch {
      expected = undefined
    }
    const text = decodeYaml(bytes)
    if (text.ok) texts++
    // C1 control characters are valid UTF-8, but not allowed in YAML.
    const isControl = !text.ok && text.error.startsWith('control')
    if (!isControl && (text.ok ? text.value : undefined) !== expected?.replace(/\r\n?/g, '\n')) {
      t.fail(`seed ${seed} run ${i}: ${Buffer.from(bytes).toString('hex')}`)
    }
  }
  t.ok(texts > 1000, 'some of them are text')
})
