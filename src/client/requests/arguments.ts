// Checks the arguments of calls other than their options (`options.ts`). A value is refused only if it cannot be meant.

/** Describes a value for an error. Never throws, and shows no object's contents, which may be secret. */
export const describe = (value: unknown): string => {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'function') return 'a function'
  if (Array.isArray(value)) return `an array of ${value.length}`
  return typeof value === 'object' && value !== null ? 'an object' : String(value)
}

/**
 * Returns the name of a lock or election as text. Numbers, objects with their own `toString`, and Redlock's `['a']` are
 * names too.
 * @throws TypeError for a value whose text would be shared by unrelated callers, such as "[object Object]"
 */
export const queueName = (name: unknown): string => {
  if (typeof name === 'string') return name
  const only: unknown = Array.isArray(name) && name.length === 1 ? name[0] : name
  if (typeof only === 'string' || typeof only === 'bigint' || Number.isFinite(only)) return String(only)
  if (typeof only === 'object' && only !== null && !Array.isArray(only) && 'toString' in only) {
    // oxlint-disable-next-line typescript/no-base-to-string -- the next line refuses the default text
    const text = String(only)
    if (!text.startsWith('[object ')) return text
  }
  const remedy = Array.isArray(name) ? '; take one lock for each name' : ''
  throw new TypeError(`name: ${describe(name)} is not the name of a lock or election${remedy}`)
}

const REDIS_WORDS = /^(?:[EP]X(?:AT)?|[NX]X|KEEPTTL|GET)$/i

/**
 * Refuses what other libraries take after the value of a `put`. Ignoring it would write a key that never expires, or
 * overwrite one. `following` is the next argument: a callback of `map` gets an index, and then the array.
 * @throws TypeError
 */
export const checkAfterValue = (options: unknown, following?: unknown): void => {
  const first: unknown = Array.isArray(options) ? options[0] : options
  const isWord = typeof first === 'string' && REDIS_WORDS.test(first)
  const isSeconds = typeof options === 'number' && options > 0 && typeof following !== 'object'
  if (isWord || isSeconds) {
    throw new TypeError(
      `options: ${describe(first)} is not an object, such as { ttl: 60 } or { if: { key, exists: false } }`,
    )
  }
  if (options instanceof Object && 'revoke' in options) throw new TypeError('options: a lease is passed as { lease }')
}

/** @throws TypeError */
export const checkText = (argument: string, value: unknown): void => {
  // Gives only the type, since the value may be a password.
  if (typeof value !== 'string') throw new TypeError(`${argument} is a string, not of the type ${typeof value}`)
}

/** Tells whether a value is an ID of 64 bits, with or without a sign. Any more bits would be cut off. */
export const isId = (value: unknown): value is bigint =>
  typeof value === 'bigint' && value >= -(2n ** 63n) && value < 2n ** 64n

/**
 * Also takes the ID as text, which the JSON form of a member has.
 * @throws TypeError
 */
export const memberIdOf = (id: unknown): bigint => {
  const isDigits = typeof id === 'string' && /^(?:\d+|0x[\da-f]+)$/i.test(id)
  const whole = isDigits || Number.isSafeInteger(id) ? BigInt(id as string | number) : id
  if (isId(whole)) return whole
  throw new TypeError(`id: ${describe(id)} is not the ID of a member, a bigint`)
}

/** @throws TypeError */
export const peerUrlsOf = (urls: unknown): string[] => {
  const all = typeof urls === 'object' && urls !== null && Symbol.iterator in urls && [...(urls as Iterable<unknown>)]
  if (all !== false && all.every((url) => typeof url === 'string')) return all
  throw new TypeError(`peerUrls: ${describe(urls)} is not an array of strings`)
}
