import t from 'tap'
import { quoteHeaderValue, headerText } from './header-text.ts'

const latin1 = (text: string): string => Buffer.from(text, 'utf8').toString('latin1')

t.test('quotes values like Go', async (t) => {
  for (const [value, expected] of [
    ['', '""'],
    ['a b/c', '"a b/c"'],
    ['"\\\t', '"\\"\\\\\\t"'],
    ['<&>', '"<&>"'],
    ['1\xe4', '"1\\xe4"'],
    [latin1('größe'), '"größe"'],
    [latin1('x\u2028'), '"x\\u2028"'],
    [latin1('x\u0085'), '"x\\u0085"'],
    [latin1('\u{1f600}'), '"\u{1f600}"'],
    [latin1('\u{e0001}'), '"\\U000e0001"'],
    ['\x00\x07\x1f\x7f', '"\\x00\\a\\x1f\\x7f"'],
    // Surrogates, overlong forms and incomplete sequences are not valid UTF-8.
    ['\xed\xa0\x80', '"\\xed\\xa0\\x80"'],
    ['\xc0\xaf', '"\\xc0\\xaf"'],
    ['\xe2\x82', '"\\xe2\\x82"'],
  ] as const) {
    t.equal(quoteHeaderValue(value), expected)
  }
})

t.test('decodes values as UTF-8, with replacements for invalid bytes', async (t) => {
  t.equal(headerText('plain'), 'plain')
  t.equal(headerText(latin1('größe')), 'größe')
  t.equal(headerText('a\xe4b'), 'a\ufffdb')
})
