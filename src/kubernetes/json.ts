// Decodes JSON. `JSON.parse` alone would round integers beyond 2^53, which custom resources may hold.

import type { DecodeBudget, Mapping, DecodedValue } from './decoded-value.ts'

/** @throws SyntaxError TooComplex */
export function decodeJson(text: string, budget: DecodeBudget, startDepth = 0): DecodedValue {
  // Validates the text, so that the tokenizer below need not handle errors.
  JSON.parse(text)
  const token = /[\s,:]*([[\]{}"]|[^\s,\]}]+)/y
  const stringEnd = /\\.|"/g
  const next = (): string => token.exec(text)![1]!

  function restOfString(): string {
    const start = token.lastIndex - 1
    stringEnd.lastIndex = token.lastIndex
    while (stringEnd.exec(text)![0] !== '"');
    token.lastIndex = stringEnd.lastIndex
    return JSON.parse(text.slice(start, token.lastIndex)) as string
  }

  function valueOf(first: string, depth: number): DecodedValue {
    budget.spend(depth)
    if (first === '"') return restOfString()
    if (first === '[') {
      const items: DecodedValue[] = []
      for (let word = next(); word !== ']'; word = next()) items.push(valueOf(word, depth + 1))
      return items
    }
    if (first === '{') {
      const mapping: Mapping = new Map()
      while (next() !== '}') mapping.set(restOfString(), valueOf(next(), depth + 1))
      return mapping
    }
    return /^-?\d{1,20}$/.test(first) ? BigInt(first) : (JSON.parse(first) as number | boolean | null)
  }

  return valueOf(next(), startDepth)
}
