import { randomBytes, randomInt } from 'node:crypto'
import type { Random } from '../env/index.ts'

/** Random numbers of the operating system, so that ids and election timeouts of members do not coincide. */
export const systemRandom: Random = {
  below: (bound) => randomInt(bound),
  uint64: () => randomBytes(8).readBigUInt64LE(),
}
