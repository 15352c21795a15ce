import t from 'tap'
import { decodeYaml } from './yaml-text.ts'

const TEXT = 'name: näme 𐍈 €\n# c\n'

const utf16 = (text: string, order: 'little' | 'big'): Uint8Array => {
  const bytes = Buffer.from(`\ufeff${text}`, 'utf16le')
  return order === 'little' ? bytes : bytes.swap16()
}

t.test('reads UTF-8 and UTF-16 by the byte-order mark', async (t) => {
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

t.test('refuses invalid bytes and control characters, and names their line', async (t) => {
  const control = 'control characters are not allowed (line 2)'
  for (const [bytes, error] of [
    [[0xe4, 0x62], 'the file is not valid UTF-8 in line 2; save it as UTF-8'],
    [[0x1b], control],
    [[0x7f], control],
    [[0xc2, 0x81], control],
    [[0xef, 0xbf, 0xbe], control],
  ] as const)
    t.same(decodeYaml(Uint8Array.of(0x61, 0x0d, 0x0a, ...bytes)), { ok: false, error })
})
