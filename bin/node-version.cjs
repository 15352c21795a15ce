// Exits with one line if Node.js is older than package.json requires. It is loaded first, and must run on old versions.
'use strict'
const [needed, major, minor = 0] = /(\d+)(?:\.(\d+))?/.exec(require('../package.json').engines.node)
const own = process.versions.node.split('.')
// The scripts of a clone preload this file. An installed package starts on every release of the major version.
if ((own[0] - major || (module.isPreloading ? own[1] - minor : 0)) < 0) {
  console.error(`quorate needs Node.js ${needed} or newer. This is Node.js ${process.versions.node}.`)
  process.exit(1)
}
