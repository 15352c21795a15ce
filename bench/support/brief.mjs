// Every program of bench/ takes --brief: it then runs its code for a second or two, and its figures mean nothing. The
// suite `bench` runs each so. Importing this module takes the flag out of the arguments.
const at = process.argv.indexOf('--brief')
if (at >= 0) process.argv.splice(at, 1)

/** Returns `full`, or `brief` in a brief run. */
export const sized = (full, brief) => (at >= 0 ? brief : full)
