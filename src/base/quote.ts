// Quotes text like Go's `%q`: etcd's error messages contain such texts, and tools compare them.

const ESCAPES: Readonly<Record<string, string>> = {
  '\x07': '\\a',
  '\b': '\\b',
  '\f': '\\f',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\v': '\\v',
  '\\': '\\\\',
  '"': '\\"',
}

/** Returns `text` in double quotes, with unprintable characters escaped. */
export const quote = (text: string): string => {
  let out = '"'
  for (const character of text) out += quotedCharacter(character)
  return out + '"'
}

/** Returns one character in the form it has between the quotes. */
export const quotedCharacter = (character: string): string =>
  ESCAPES[character] ?? (isPrintable(character) ? character : escape(character))

const isPrintable = (character: string): boolean => character === ' ' || !/[\p{C}\p{Z}]/u.test(character)

const escape = (character: string): string => {
  const code = character.codePointAt(0) ?? 0
  if (code < 0x80) return `\\x${code.toString(16).padStart(2, '0')}`
  return code > 0xffff ? `\\U${code.toString(16).padStart(8, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`
}
