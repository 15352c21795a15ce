// Go's text formats, which occur in etcd's error messages and which operators' tools compare.

import { quote } from '../../base/index.ts'

export { quote }

/** Go's `%q` of a list of strings. */
export const quoteList = (items: readonly string[]): string => `[${items.map(quote).join(' ')}]`

/** Order of Go's `sort.Strings`: by bytes of UTF-8, which is the order of code points. */
export const compareText = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

export const sortedUnique = (items: readonly string[]): string[] => [...new Set(items)].sort(compareText)
