// Preloaded into each test process, to shorten its start.
'use strict'
const { promises, readFileSync } = require('node:fs')

// run-files.mjs has renamed the variable, or Node.js would have parsed all root certificates. npm may need it.
const { TEST_EXTRA_CA_CERTS: certificates } = process.env
if (certificates !== undefined) process.env.NODE_EXTRA_CA_CERTS = certificates
delete process.env.TEST_EXTRA_CA_CERTS

// Node.js reads each of several hundred modules with this function, in four trips to the thread pool.
const { readFile } = promises
const readModule = async (url) => readFileSync(url)
promises.readFile = (path, options) =>
  path instanceof URL && /\.[jt]s$/.test(path.href) && options === undefined
    ? readModule(path)
    : readFile(path, options)
