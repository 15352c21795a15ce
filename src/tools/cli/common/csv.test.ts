import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { csvFields } from './csv.ts'

t.test('reads the first record as Go does', async (t) => {
  for (const [text, fields] of [
    ['', []],
    ['a, b,', ['a', ' b', '']],
    ['"a,b","c""d"', ['a,b', 'c"d']],
    ['\r\na\r\nb"', ['a']],
    ['a\r', ['a']],
    ['\n', undefined],
    ['"a', undefined],
    ['a"b', undefined],
    [' "a"', undefined],
    ['"a"b', undefined],
  ] as const)
    t.strictSame(csvFields(text), fields, JSON.stringify(text))
})

t.test('reads back any fields in quotes, and never throws', async (t) => {
  const { below, pick } = seededRandom()
  const anyText = (): string => Array.from({ length: below(6) }, () => pick([...'a ,"\n'])).join('')
  for (let round = 0; round < 2000; round++) {
    const fields = Array.from({ length: 1 + below(4) }, anyText)
    const text = fields.map((field) => `"${field.replaceAll('"', '""')}"`).join()
    if (JSON.stringify(csvFields(text)) !== JSON.stringify(fields)) t.fail(JSON.stringify(text))
    csvFields(anyText())
  }
})
