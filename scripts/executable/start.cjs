// First script of the executable. It runs the same bundle as the npm package, from assets instead of files.
//
// An asset has the path EXECUTABLE/NAME. The executable is no directory, so no file can have that path, and modules
// there load only other assets and built-in modules: no code comes from the disk.
'use strict'
const { closeSync, readdirSync, readlinkSync, writeFileSync, writeSync } = require('node:fs')
const { createRequire, isBuiltin, registerHooks } = require('node:module')
const { getAssetKeys, getRawAsset } = require('node:sea')
const { fileURLToPath, pathToFileURL } = require('node:url')

const DIRECTORY = `${process.execPath}/`
const DIRECTORY_URL = pathToFileURL(DIRECTORY).href
/** Name in /proc of the files that entry-code.mjs creates, one for each addon. */
const MEMORY_FILE = '/memfd:quorate-addon'

const files = new Map(getAssetKeys().map((name) => [DIRECTORY + name, Buffer.from(getRawAsset(name))]))
// See src/base/embedded-files.ts.
globalThis[Symbol.for('quorate.embeddedFiles')] = files
// The modules in addons/ call it.
globalThis[Symbol.for('quorate.loadAddon')] = loadAddon

registerHooks({
  resolve(specifier, context, next) {
    if (isBuiltin(specifier) || !context.parentURL?.startsWith(DIRECTORY_URL)) return next(specifier, context)
    const url = specifier.startsWith('.')
      ? new URL(specifier, context.parentURL).href
      : `${DIRECTORY_URL}addons/${specifier}.cjs`
    if (files.has(fileURLToPath(url))) return { url, shortCircuit: true }
    throw Object.assign(new Error(`Cannot find module '${specifier}'`), { code: 'MODULE_NOT_FOUND' })
  },
  load(url, context, next) {
    if (!url.startsWith(DIRECTORY_URL)) return next(url, context)
    const source = files.get(fileURLToPath(url)).toString()
    return { source, format: url.endsWith('.cjs') ? 'commonjs' : 'module', shortCircuit: true }
  },
})

// This script cannot import modules itself.
createRequire(`${DIRECTORY}start.cjs`)('./import-main.cjs')

/** Loads the shared library beside `module`, or exits with the remedy. */
function loadAddon(module) {
  const fd = freeMemoryFile()
  try {
    writeFileSync(fd, files.get(module.filename.replace(/\.cjs$/, '.node')))
    // The dynamic linker knows a library by its path. All files were open at once, so each has another number.
    process.dlopen(module, `/proc/self/fd/${fd}`)
  } catch (error) {
    fail(`${error.message}. Allow the process to write and execute files in memory (SELinux, AppArmor, ulimit -f)`)
  }
  closeSync(fd)
}

function freeMemoryFile() {
  let names = []
  try {
    names = readdirSync('/proc/self/fd')
  } catch (error) {
    fail(`${error.message}. Mount /proc`)
  }
  const name = names.find((each) => targetOf(`/proc/self/fd/${each}`).startsWith(MEMORY_FILE))
  if (name === undefined) fail('memfd_create failed. Allow this system call (seccomp, SystemCallFilter of systemd)')
  return Number(name)
}

function targetOf(link) {
  try {
    return readlinkSync(link)
  } catch {
    // Closed since it was listed, like the descriptor of the listing itself.
    return ''
  }
}

function fail(reason) {
  writeSync(2, `quorate cannot load its native code: ${reason}, or install quorate's npm package instead.\n`)
  process.exit(1)
}
