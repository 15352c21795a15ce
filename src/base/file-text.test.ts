import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { ZERO_BYTES, decodeStrictly, decodeTextFile, linesOf } from './file-text.ts'

const TEXT = 'näme: 𐍈 €\n'
const wide = (text: string): Buffer => Buffer.from(text, 'utf16le')

t.test('the byte order mark picks the encoding', async (t) => {
  const marked = `\ufeff${TEXT}`
  for (const bytes of [Buffer.from(TEXT), Buffer.from(marked), wide(marked), wide(marked).swap16()]) {
    t.strictSame(decodeStrictly(bytes), { ok: true, value: TEXT })
    t.equal(decodeTextFile(bytes), TEXT)
  }
  for (const bytes of [Buffer.of(), wide('\ufeff')]) t.strictSame(decodeStrictly(bytes), { ok: true, value: '' })
  t.strictSame(decodeStrictly(Buffer.from('\ufffd')), { ok: true, value: '\ufffd' }, 'U+FFFD itself is valid')
})

t.test('refuses with the cause, and guesses nothing', async (t) => {
  const invalid = (encoding: string, line: number) => `is not valid ${encoding} in line ${line}; save it as UTF-8`
  for (const [how, bytes, error] of [
    ['Latin-1', Buffer.from('a\r\nsécret\r\n', 'latin1'), invalid('UTF-8', 2)],
    ['cut UTF-8', Buffer.from('€').subarray(0, 2), invalid('UTF-8', 1)],
    ['UTF-16 and `echo >>`', Buffer.concat([wide('\ufeffa\n'), Buffer.from('\n')]), invalid('UTF-16LE', 2)],
    ['half a surrogate pair', wide('\ufeff\ud800a').swap16(), invalid('UTF-16BE', 1)],
    ['UTF-16LE without a mark', wide('secret'), ZERO_BYTES],
    ['UTF-16BE without a mark', wide('secret').swap16(), ZERO_BYTES],
    ['the same, not ASCII', wide('sécret'), ZERO_BYTES],
    ["UTF-8 and PowerShell's `>>`", Buffer.concat([Buffer.from('a\n'), wide('b\r\n')]), ZERO_BYTES],
    ['UTF-32', Buffer.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0), ZERO_BYTES],
  ] as const)
    t.strictSame(decodeStrictly(bytes), { ok: false, error }, how)
})

t.test('a comment in Latin-1 spoils only itself', async (t) => {
  t.equal(decodeTextFile(Buffer.from('# Café\r\nkey\r\n', 'latin1')), '# Caf\ufffd\nkey\n')
})

t.test('splits at every line end, and drops the marks that cat has joined', async (t) => {
  t.strictSame(linesOf('a\nb\r\nc\rd\r\r\n\ufeffe\r\rf\ufeff'), ['a', 'b', 'c', 'd', 'e', '', 'f\ufeff'])
})

t.test('a text that is accepted has all bytes of its file', async (t) => {
  const { pick, below } = seededRandom()
  const pool = [0, 0x0a, 0x41, 0x41, 0xc3, 0xa4, 0xe2, 0x82, 0xd8, 0xdc]
  const forms = [(text: string) => Buffer.from(text), wide, (text: string) => wide(text).swap16()]
  const wrong: string[] = []
  let accepted = 0
  for (let i = 0; i < 10_000; i++) {
    const encode = pick(forms)
    const bytes = Buffer.of(...encode('\ufeff'), ...Array.from({ length: below(6) }, () => pick(pool)))
    const text = decodeStrictly(bytes)
    if (text.ok) accepted++
    if (text.ok ? !encode(`\ufeff${text.value}`).equals(bytes) : text.error.includes('line 0'))
      wrong.push(bytes.toString('hex'))
  }
  t.strictSame(wrong, [])
  t.ok(accepted > 1000)
})
