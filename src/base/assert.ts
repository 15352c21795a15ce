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

/** Throws unless each of the constants is below the next. Call it where they are declared: a wrong one then fails every start. */
export function assertAscending(constants: Readonly<Record<string, number>>): void {
  const entries = Object.entries(constants)
  for (let i = 1; i < entries.length; i++) {
    const [[lowName, low], [highName, high]] = [entries[i - 1]!, entries[i]!]
    invariant(low < high, '% must be below %', lowName, highName)
  }
}
