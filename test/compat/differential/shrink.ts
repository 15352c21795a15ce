// Shortens a history with a difference: drops earlier calls while the last one still has different responses.
import { shrink as shrinkList } from '../../support/shrink.ts'
import type { Operation } from './operation.ts'

/**
 * `diverges` runs a list on fresh servers and reports whether its last call (and no earlier one) has different
 * responses. First without the reads, then by halves, until `deadline` (a value of `performance.now`).
 */
export const shrink = async (
  operations: readonly Operation[],
  diverges: (operations: readonly Operation[]) => Promise<boolean>,
  deadline: number,
): Promise<readonly Operation[]> => {
  const last = operations.at(-1)
  if (last === undefined) return operations
  const fails = (earlier: readonly Operation[]): Promise<boolean> => diverges([...earlier, last])
  const earlier = operations.slice(0, -1)
  const writes = earlier.filter(({ reads }) => !reads)
  const isWithoutReads = performance.now() < deadline && (await fails(writes))
  return [...(await shrinkList(isWithoutReads ? writes : earlier, fails, deadline)), last]
}
