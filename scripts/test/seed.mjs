// Test files get their seeds in SEED and SEEDS, and read them with test/support/unit/base.ts.

/** Returns the command that runs the tests which `args` select with the same random choices. */
export function replayCommand(args, env = process.env) {
  const variables = ['SEED', 'SEEDS'].filter((name) => env[name] !== undefined).map((name) => `${name}=${env[name]}`)
  return [...variables, 'node scripts/test.mjs', ...args.map(quoted)].join(' ')
}

const quoted = (word) => (/^[\w./,=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)
