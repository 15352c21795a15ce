// Exits with one line if Node.js is older than package.json requires. It is loaded first, and must run on old versions.
'use strict'
const needed = Number(/\d+/.exec(require('../package.json').engines.node))
if (parseInt(process.versions.node, 10) < needed) {
  console.error(`quorate needs Node.js ${needed} or newer. This is Node.js ${process.versions.node}.`)
  process.exit(1)
}
