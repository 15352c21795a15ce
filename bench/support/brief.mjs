// Every program of bench/ takes --brief: it then runs its code for a second or two, and its figures mean nothing. The
// suite `bench` runs each so. Importing this module takes the flag out of the arguments.
//
// A new benchmark takes its sizes from `sized`, and reports through `compare` of rounds.mjs. `npm run bench` and the
// suite find it by themselves. If docs/bench.md has its table, add a line to bench/all.mjs.
const at = process.argv.indexOf('--brief')
if (at >= 0) process.argv.splice(at, 1)

/** Returns `full`, or `brief` in a brief run. */
export const sized = (full, brief) => (at >= 0 ? brief : full)
