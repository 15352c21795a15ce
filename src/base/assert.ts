/**
 * Thrown for a broken invariant of the program. Never caught to continue: the process stops (docs/architecture.md,
 * "Failures").
 */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation'
}

type MessageArgument = string | number | bigint

/**
 * Throws unless `condition` holds. Each `%` in `message` is replaced by the next of `a`, `b` and `c`. A template string
 * would be built even when the check passes, which takes 20 ns and leaves garbage for each log entry.
 */
export function invariant(
  condition: boolean,
  message: string,
  a?: MessageArgument,
  b?: MessageArgument,
  c?: MessageArgument,
): asserts condition {
  if (condition) return
  const told = [a, b, c]
  throw new InvariantViolation(message.replace(/%/g, () => String(told.shift())))
}
