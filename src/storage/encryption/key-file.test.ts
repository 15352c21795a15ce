import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { throws } from '#support/match.ts'
import { KeyRefused } from '../../env/index.ts'
import { parseKeyFile } from './key-file.ts'
import { keyFileText, testKey } from '#support/storage/encryption.ts'

const KEYS = [testKey('a'), testKey('2026-01.b')] as const
const TEXT = keyFileText(...KEYS)
const SECRET = Buffer.from(KEYS[0].secret).toString('base64')

t.test('reads files as editors save them', async (t) => {
  for (const text of [
    TEXT.trim(),
    TEXT.replace(/: (.*)/g, ': "$1" # note'),
    `---\n${TEXT.replace(/(.*): (.*)/g, `"$1": '$2'`)}...\n`,
    `\ufeff${TEXT.replaceAll('\n', ' \t\r\n')}`,
    `# keys\r\r${TEXT.replaceAll('\n', ' # note\r')}`,
    TEXT.replace(` ${SECRET}`, Buffer.from(KEYS[0].secret).toString('hex').toUpperCase()),
  ]) {
    t.same(parseKeyFile(Buffer.from(text)), KEYS)
  }
})

t.test('refuses others with the cause', async (t) => {
  for (const [text, message] of [
    ['# nothing\n', /no key/],
    [SECRET, /line 1: expected "ID: KEY"/],
    [`${SECRET}: a`, /line 1: expected/],
    [`a: "${SECRET}`, /line 1: quotes must be a pair/],
    [`a: "${SECRET}'`, /line 1: quotes must be a pair/],
    [`"a: ${SECRET}"`, /line 1: quotes must be a pair/],
    [`a: \u201c${SECRET}\u201d`, /line 1: quotes must be a pair of straight/],
    [`"a b": "${SECRET}"`, /line 1: expected "ID: KEY"/],
    [`a: "${SECRET.slice(4)}"`, /line 1: a key is 32 bytes/],
    ['```yaml\n' + TEXT, /line 1: a code fence/],
    [`a:\n  ${SECRET}`, /line 1: no key after the id/],
    [TEXT.slice(0, -5), /line 2: a key is 32 bytes/],
    [TEXT + keyFileText(testKey('a', 'other')), /line 3: .* same id/],
    [TEXT + keyFileText(testKey('c', 'a')), /line 3: .* same key/],
    [keyFileText(...Array.from({ length: 65 }, (_, i) => testKey(`k${i}`))), /more than 64/],
    [`\0\0${TEXT}`, /binary/],
  ] as const) {
    throws(t, () => parseKeyFile(Buffer.from(text)), message)
  }
})

t.test('mutated files give whole keys, or a refusal that shows no key', async (t) => {
  const { below } = seededRandom()
  const outcomes = new Set<string>()
  for (let round = 0; round < 2000; round++) {
    const bytes = [...Buffer.from(TEXT)]
    bytes.splice(below(bytes.length), below(3), ...Array.from({ length: below(3) }, () => below(256)))
    try {
      for (const { secret } of parseKeyFile(Buffer.from(bytes))) outcomes.add(`${secret.length} bytes`)
    } catch (error) {
      outcomes.add(error instanceof KeyRefused && !/[\w+/]{12}/.test(error.message) ? 'refused' : String(error))
    }
  }
  t.same([...outcomes].sort(), ['32 bytes', 'refused'])
})
