// Assertions with exact patterns. Those of tap accept '14' for '4', 4 for '4', and any longer array.
import { inspect, isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'

type Verdicts = Pick<Test, 'pass' | 'fail'>

const PRIMITIVES = new Map<unknown, (found: unknown) => boolean>([
  [Number, Number.isFinite],
  [String, (found) => typeof found === 'string'],
  [Boolean, (found) => typeof found === 'boolean'],
  [BigInt, (found) => typeof found === 'bigint'],
])

/**
 * Asserts that `found` matches `pattern`. At any depth:
 *
 * - a plain object matches an object whose fields match, and which may have further ones;
 * - an error matches an error in the same way, including its name and message;
 * - an array matches an array of the same length whose items match;
 * - a regular expression matches a string;
 * - a constructor matches its instances or primitives, but `Number` only finite ones;
 * - bytes match the same bytes, in a `Buffer` or not;
 * - all else, such as a string, a `Map` or a `Set`, must be strictly and deeply equal.
 */
export function matches(t: Verdicts, found: unknown, pattern: object, message = 'should match'): boolean {
  return report(t, differences(found, pattern, 'found'), message, callerOf(matches))
}

/** Asserts that `run` throws an error that `matches` the pattern. */
export function throws(t: Verdicts, run: () => unknown, pattern: object, message = 'should throw'): boolean {
  let wrong = ['nothing was thrown']
  try {
    run()
  } catch (error) {
    wrong = errorDifferences(error, pattern)
  }
  return report(t, wrong, message, callerOf(throws))
}

/** Asserts that `work` rejects with an error that `matches` the pattern. The test must await the result. */
export async function rejects(
  t: Verdicts,
  work: Promise<unknown> | (() => Promise<unknown>),
  pattern: object,
  message = 'should reject',
): Promise<boolean> {
  const caller = callerOf(rejects)
  let wrong = ['the promise was fulfilled']
  try {
    await (typeof work === 'function' ? work() : work)
  } catch (error) {
    wrong = errorDifferences(error, pattern)
  }
  return report(t, wrong, message, caller)
}

/** Returns a pattern for the strings that contain `text`. */
export const containing = (text: string): RegExp => new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))

/** As in tap, a regular expression as the whole pattern is one for the message. */
const errorDifferences = (error: unknown, pattern: object): string[] =>
  differences(error, pattern instanceof RegExp ? { message: pattern } : pattern, 'error')

function differences(found: unknown, pattern: unknown, path: string): string[] {
  const unless = (isMatch: boolean): string[] => (isMatch ? [] : [`${path} is ${show(found)}, not ${show(pattern)}`])
  const inFields = (fields: object): string[] =>
    Object.entries(fields).flatMap(([key, field]) =>
      differences((found as Record<string, unknown>)[key], field, `${path}.${key}`),
    )
  if (found === pattern) return []
  if (pattern instanceof RegExp) return unless(typeof found === 'string' && found.search(pattern) !== -1)
  if (typeof pattern === 'function') return unless(PRIMITIVES.get(pattern)?.(found) ?? found instanceof pattern)
  if (pattern instanceof Uint8Array) return unless(found instanceof Uint8Array && Buffer.compare(found, pattern) === 0)
  if (Array.isArray(pattern)) {
    if (!Array.isArray(found) || found.length !== pattern.length) return unless(false)
    return pattern.flatMap((item, i) => differences(found[i], item, `${path}[${i}]`))
  }
  if (pattern instanceof Error && found instanceof Error)
    return inFields({ ...pattern, name: pattern.name, message: pattern.message })
  if (isObject(found) && isObject(pattern) && Object.getPrototypeOf(pattern) === Object.prototype)
    return inFields(pattern)
  return unless(isDeepStrictEqual(found, pattern))
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null
const show = (value: unknown): string => inspect(value, { depth: 5, breakLength: Infinity, compact: true })

/** Captures the stack from the line that called `assertion`, which tap then names as the place of a failure. */
function callerOf(assertion: (...args: never[]) => unknown): { stack: string } {
  const caller = { stack: '' }
  Error.captureStackTrace(caller, assertion)
  return caller
}

const report = (t: Verdicts, wrong: string[], message: string, caller: { stack: string }): boolean =>
  wrong.length === 0 ? t.pass(message) : t.fail(message, { differences: wrong, stack: caller.stack })
