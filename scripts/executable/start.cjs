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
/** The name that entry-code.mjs gives to NODE_OPTIONS. */
const HIDDEN_OPTIONS = 'nODE_OPTIONS'
/** Options that load code from the disk, or let a debugger run it. */
const RUNS_CODE =
  /^(-r|--(require|import|loader|experimental-loader|inspect|inspect-brk|inspect-wait|snapshot-blob))(=|$)/

applyNodeOptions()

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

/**
 * Takes from NODE_OPTIONS what only tunes Node.js, and starts again with it; returns if there is nothing. Hosts set the
 * variable for other programs, to load agents for example, and such code does not belong into a database.
 */
function applyNodeOptions() {
  const { [HIDDEN_OPTIONS]: given, ...env } = process.env
  if (given === undefined) return
  delete process.env[HIDDEN_OPTIONS]
  // As Node.js splits them. A word without a dash is the value of the option before it.
  const words = given.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/gs) ?? []
  let isKept = false
  const kept = words.filter((word) => {
    const plain = word.replace(/["\\]/g, '').replaceAll('_', '-')
    return plain.startsWith('-') ? (isKept = !RUNS_CODE.test(plain)) : isKept
  })
  if (kept.length === 0) return
  // The entry code swaps the names again, so this time Node.js sees the options.
  process.execve(process.execPath, [process.argv0, ...process.argv.slice(2)], {
    ...env,
    [HIDDEN_OPTIONS]: kept.join(' '),
  })
}

/** Loads the shared library beside `module`, or exits with the remedy. */
function loadAddon(module) {
  const library = files.get(module.filename.replace(/\.cjs$/, '.node'))
  try {
    loadFromMemory(module, library)
  } catch (error) {
    try {
      loadFromDisk(module, library)
    } catch (second) {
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
