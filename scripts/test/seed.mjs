// The seed of a run. Test files get it in SEED, and read it with `runSeed` of src/base/testing.ts.
import { randomInt } from 'node:crypto'

export const seed = process.env.SEED || String(randomInt(2 ** 31))

/** Returns the command that runs the tests which `args` select with the same random choices. */
export const replayCommand = (args) => [`SEED=${seed}`, 'node scripts/test.mjs', ...args.map(quoted)].join(' ')

const quoted = (word) => (/^[\w./,=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)
