// A Map for strings that clients choose. V8 hashes a string of more than 16,383 characters by its length alone, so such
// keys collide, and a plain Map of them takes quadratic time. This map wraps each long key in an object, and finds that
// object by the key's SHA-256 digest.

import { createHash } from 'node:crypto'

const HASHED_CHARS_MAX = 16_383

interface LongText<K> {
  readonly text: K
}

/** Iterates like a Map: in insertion order, and an iterator sees changes that are made while it runs. */
export class TextMap<K extends string, V> implements Map<K, V> {
  readonly #map = new Map<K | LongText<K>, V>()
  /** The long keys by their digest; most maps never have one. */
  #long: Map<string, LongText<K>> | undefined

  constructor(entries?: Iterable<readonly [K, V]>) {
    if (entries !== undefined) for (const [key, value] of entries) this.set(key, value)
  }

  get size(): number {
    return this.#map.size
  }

  get(key: K): V | undefined {
    return this.#map.get(this.#stored(key))
  }

  has(key: K): boolean {
    return this.#map.has(this.#stored(key))
  }

  set(key: K, value: V): this {
    this.#map.set(key.length <= HASHED_CHARS_MAX ? key : this.#addLong(key), value)
    return this
  }

  getOrInsert(key: K, value: V): V {
    return this.getOrInsertComputed(key, () => value)
  }

  getOrInsertComputed(key: K, compute: (key: K) => V): V {
    if (!this.has(key)) this.set(key, compute(key))
    return this.get(key)!
  }

  delete(key: K): boolean {
    if (key.length <= HASHED_CHARS_MAX || this.#long === undefined) return this.#map.delete(key)
    const digest = digestOf(key)
    return this.#map.delete(this.#long.get(digest) ?? key) && this.#long.delete(digest)
  }

  clear(): void {
    this.#map.clear()
    this.#long = undefined
  }

  *keys(): MapIterator<K> {
    for (const key of this.#map.keys()) yield textOf(key)
  }

  values(): MapIterator<V> {
    return this.#map.values()
  }

  *entries(): MapIterator<[K, V]> {
    for (const [key, value] of this.#map) yield [textOf(key), value]
  }

  [Symbol.iterator](): MapIterator<[K, V]> {
    return this.entries()
  }

  forEach(visit: (value: V, key: K, map: Map<K, V>) => void): void {
    for (const [key, value] of this) visit(value, key, this)
  }

  get [Symbol.toStringTag](): string {
    return 'TextMap'
  }

  /** Returns the key to look up in `#map`. An unknown long key is returned unwrapped, so the lookup finds nothing. */
  #stored(key: K): K | LongText<K> {
    return key.length <= HASHED_CHARS_MAX ? key : (this.#long?.get(digestOf(key)) ?? key)
  }

  #addLong(text: K): LongText<K> {
    const digest = digestOf(text)
    const long = (this.#long ??= new Map<string, LongText<K>>()).get(digest) ?? { text }
    this.#long.set(digest, long)
    return long
  }
}

const textOf = <K extends string>(key: K | LongText<K>): K => (typeof key === 'string' ? key : key.text)

/** Hashes UTF-16, because UTF-8 would give the same bytes for strings that differ only in lone surrogates. */
const digestOf = (text: string): string => createHash('sha256').update(text, 'utf16le').digest('base64')
