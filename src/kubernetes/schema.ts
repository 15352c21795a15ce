// Reads the generated table: package -> message -> its fields, each as "number name type". The package of a kind is
// its apiVersion.
//
//   name   the name in JSON; `.` puts the value's fields into its parent; `=` makes the value stand for the message
//   type   `[]` for a list or `{}` for a map; then a scalar, a special type or a message, `package.Message` if it is of
//          another package; then marks
//   marks  `*` a pointer, shown also if it points to zero; `!` shown also if empty; `?` omitted if null

import { SCHEMAS } from './generated/schemas.ts'

export interface Field {
  readonly name: string
  readonly shape: 'one' | 'list' | 'map'
  /** Name of a scalar or a special type, or the full name of a message. */
  readonly type: string
  readonly isPointer: boolean
  readonly showsEmpty: boolean
  readonly omitsNull: boolean
}

export type Schema = ReadonlyMap<number, Field>

const FIELD = /^(\d+) (\S+) (\[\]|\{\}|)([^*!?]+)(.*)$/

/** Full name of a message -> its fields in the table's notation. */
const TEXTS: ReadonlyMap<string, string> = new Map(
  Object.entries(SCHEMAS).flatMap(([home, messages]) =>
    Object.entries(messages).map(([name, text]) => [`${home}.${name}`, text] as const),
  ),
)
/** Cache of parsed schemas. It cannot grow without limit, since only names in `TEXTS` are added. */
const parsed = new Map<string, Schema>()

/** Returns the fields of the message `package.Message`, or undefined if the table lacks it. */
export function schemaOf(message: string): Schema | undefined {
  const text = TEXTS.get(message)
  if (text === undefined) return undefined
  if (!parsed.has(message)) parsed.set(message, parse(text, message.slice(0, message.lastIndexOf('.'))))
  return parsed.get(message)
}

const parse = (text: string, home: string): Schema =>
  new Map(
    (text === '' ? [] : text.split(',')).map((entry) => {
      const [, number, name = '', shape, type = '', marks = ''] = FIELD.exec(entry)!
      const field: Field = {
        name,
        shape: shape === '[]' ? 'list' : shape === '{}' ? 'map' : 'one',
        type: TEXTS.has(`${home}.${type}`) ? `${home}.${type}` : type,
        isPointer: marks.includes('*'),
        showsEmpty: marks.includes('!'),
        omitsNull: marks.includes('?'),
      }
      return [Number(number), field]
    }),
  )

/** Fallback schema for a kind that is not in the generated table: only `metadata` is known. */
export const UNKNOWN_KIND = parse('1 metadata meta.ObjectMeta', '')
