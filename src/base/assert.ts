/**
 * Thrown for a broken invariant of the program. Never caught to continue: the process stops (docs/architecture.md,
 * "Failures").
 */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation'
}

type Told = string | number | bigint

/**
 * Throws unless `condition` holds. Each `%` of the message stands for one of the values. A template would be built in
 * every call, which takes 20 ns and leaves garbage for each entry of the log.
 */
export function invariant(condition: boolean, message: string, a?: Told, b?: Told, c?: Told): asserts condition {
  if (condition) return
  const told = [a, b, c]
  throw new InvariantViolation(message.replace(/%/g, () => String(told.shift())))
}
