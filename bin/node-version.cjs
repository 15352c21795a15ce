// Exits with one line if Node.js is older than package.json requires. It is loaded first, and must run on old versions.
'use strict'
const needed = require('../package.json').engines.node.replace('>=', '')
const [neededMajor, neededMinor = 0] = needed.split('.').map(Number)
const [major, minor] = process.versions.node.split('.').map(Number)
if ((major - neededMajor || minor - neededMinor) < 0) {
  console.error(`quorate needs Node.js ${needed} or newer. This is Node.js ${process.versions.node}. Upgrade Node.js.`)
  process.exit(1)
}
