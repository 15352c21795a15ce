// Indents JSON by moving white space only. Parsing and printing it would round large integers, drop duplicate keys,
// reorder numeric ones and rewrite escapes.

/** Bounds on the length of the text and of the result, and on the depth. JSON beyond one of them is not indented. */
const [LENGTH_MAX, DEPTH_MAX] = [4 * 2 ** 20, 64]

/** Returns an object or array with one entry in each line; undefined for any other text. */
export function indentJson(text: string): string | undefined {
  if (text.length > LENGTH_MAX || !/^\s*[[{]/.test(text) || !isJson(text)) return undefined
  const token = /[[\]{}:,"]|[^\s[\]{}:,"]+/g
  let [result, depth, last] = ['', 0, '']
  for (let found = token.exec(text); found !== null; found = token.exec(text)) {
    if (found[0] === '"') token.lastIndex = endOfString(text, token.lastIndex)
    const word = text.slice(found.index, token.lastIndex)
    const [isFirst, isEnd] = [last === '[' || last === '{', word === ']' || word === '}']
    depth += Number(isFirst) - Number(isEnd)
    if (isFirst !== isEnd || last === ',') result += `\n${'  '.repeat(depth)}`
    result += word === ':' ? ': ' : word
    if (depth > DEPTH_MAX || result.length > LENGTH_MAX) return undefined
    last = word
  }
  return result
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Returns the position after the closing quote. A pattern for a whole string would overflow the stack on a long one. */
function endOfString(text: string, start: number): number {
  let i = start
  while (text[i] !== '"') i += text[i] === '\\' ? 2 : 1
  return i + 1
}
