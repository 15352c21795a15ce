// First script of the executable. It runs the same bundle as the npm package, from assets instead of files.
//
// An asset has the path EXECUTABLE/NAME. The executable is no directory, so no file can have that path, and modules
// there load only other assets and built-in modules: no code comes from the disk.
'use strict'
const { closeSync, mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync, writeSync } = require('node:fs')
const { createRequire, isBuiltin, registerHooks } = require('node:module')
const { tmpdir } = require('node:os')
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

/** Loads the shared library beside `module`. A failure is thrown if it `isOptional`, and else exits with the remedy. */
function loadAddon(module, isOptional = false) {
  const library = files.get(module.filename.replace(/\.cjs$/, '.node'))
  try {
    loadFromMemory(module, library)
  } catch (error) {
    try {
      loadFromDisk(module, library)
    } catch (second) {
      if (isOptional) throw second
      const remedies = `${error.message}; set TMPDIR to a directory for programs (${second.message})`
      writeSync(2, `quorate cannot load its native code: ${remedies}; or install quorate's npm package instead.\n`)
      process.exit(1)
    }
  }
}

function loadFromMemory(module, library) {
  const names = orAdvise('Mount /proc', () => readdirSync('/proc/self/fd'))
  const name = names.find((each) => targetOf(`/proc/self/fd/${each}`).startsWith(MEMORY_FILE))
  if (name === undefined)
    throw new Error('memfd_create failed. Allow this system call (seccomp, SystemCallFilter of systemd)')
  try {
    orAdvise('Allow the process to write and execute files in memory (SELinux, AppArmor, ulimit -f)', () => {
      writeFileSync(Number(name), library)
      // The dynamic linker knows a library by its path. All files were open at once, so each has another number.
      openLibrary(module, `/proc/self/fd/${name}`)
    })
  } finally {
    closeSync(Number(name))
  }
}

/** Only this user can enter the temporary directory, and it is gone when the library is loaded. */
function loadFromDisk(module, library) {
  const directory = mkdtempSync(`${tmpdir()}/quorate-`)
  try {
    writeFileSync(`${directory}/addon.node`, library)
    openLibrary(module, `${directory}/addon.node`)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** A worker thread loads the library by `libraryPath`, which the dynamic linker still knows when the file is gone. */
function openLibrary(module, path) {
  process.dlopen(module, path)
  Object.defineProperty(module.exports, 'libraryPath', { value: path })
}

function orAdvise(advice, step) {
  try {
    return step()
  } catch (error) {
    throw new Error(`${error.message}. ${advice}`, { cause: error })
  }
}

function targetOf(link) {
  try {
    return readlinkSync(link)
  } catch {
    // Closed since it was listed, like the descriptor of the listing itself.
    return ''
  }
}
