// Keeps real time for servers and clients in tests with fake timers: the package takes timers and clocks when it is
// loaded, from one file, so that parts which are loaded later get the same.
const GLOBALS = [
  ...['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'setImmediate', 'clearImmediate'],
  ...['queueMicrotask', 'Date', 'performance'],
]

export const TIME_FILE = 'time.cjs'
export const timeFile = `'use strict'
const { ${GLOBALS.join(', ')} } = globalThis
module.exports = { ${GLOBALS.join(', ')}, nextTick: process.nextTick.bind(process) }
`
/** Inline form of `timeFile`, for a standalone bundle. */
export const timeObject = `const $time = { nextTick: process.nextTick.bind(process) }; for (const name of ${JSON.stringify(GLOBALS)}) $time[name] = globalThis[name];`

/** Banner of a CommonJS file. `timeDefines` makes its code use `$time` instead of the globals. */
export const TIME_BANNER = `const $time = require('./${TIME_FILE}');`
export const timeDefines = {
  ...Object.fromEntries(GLOBALS.map((name) => [name, `$time.${name}`])),
  'process.nextTick': '$time.nextTick',
}
