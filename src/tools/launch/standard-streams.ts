// Keeps Node.js from changing descriptors that the process shares with others. Node.js would
//
// - make a pipe or socket non-blocking when it creates `process.stdout` or `process.stderr`. The mode is shared, so
//   other programs that write there fail with EAGAIN.
// - at the exit, and at SIGINT and SIGTERM, set the mode of each standard descriptor and the settings of its terminal
//   to those of its own start. That undoes what a pager or a shell has set since.

import { closeSync, constants as fileConstants, fstatSync, openSync, writeSync } from 'node:fs'
import { createRequire } from 'node:module'
import { constants, devNull } from 'node:os'
import type { Writable } from 'node:stream'
import { errorCode } from '../../base/index.js'

const [STDIN, STDOUT, STDERR] = [0, 1, 2]
/** Pause before a write is repeated on a descriptor that another program has made non-blocking. */
const RETRY_MS = 2

/** Call it before anything uses a standard stream. A listener of `exit` that writes must be prepended. */
export function shareStandardStreams(): void {
  // Windows has neither habit.
  if (process.platform === 'win32') return
  const keptAtExit = new Set([STDIN, STDOUT, STDERR])
  const ownStreamOf = (fd: number) => (create: () => unknown) => (isPipe(fd) ? blockingStream(fd) : create())
  onFirstUse('stdout', ownStreamOf(STDOUT))
  onFirstUse('stderr', ownStreamOf(STDERR))
  // This stream does change its descriptor, so Node.js must restore it.
  onFirstUse('stdin', (create) => (keptAtExit.delete(STDIN), create()))
  // Node.js prints an uncaught error after the event `exit`.
  process.on('uncaughtExceptionMonitor', () => {
    if (process.listenerCount('uncaughtException') === 0) keptAtExit.delete(STDERR)
  })
  // Node.js restores only a descriptor that still has its first file.
  process.on('exit', () => {
    holdTerminal()
    keptAtExit.forEach(replaceByNull)
  })
  useDefaultAction('SIGINT')
  useDefaultAction('SIGTERM')
}

/** Ends the process as the system ends a program whose reader has gone. */
export function endByBrokenPipe(): never {
  if (process.platform !== 'win32') {
    useDefaultAction('SIGPIPE')
    process.kill(process.pid, 'SIGPIPE')
  }
  // The signal does not end process 1. Windows has no number for it.
  return process.exit(128 + (constants.signals.SIGPIPE ?? 13))
}

/** Removing the last listener installs the system's action, not the one that Node.js had. */
function useDefaultAction(signal: NodeJS.Signals): void {
  const listener = (): void => undefined
  process.on(signal, listener).off(signal, listener)
}

/** `choose` gets the function that creates the stream of Node.js. */
function onFirstUse(name: 'stdin' | 'stdout' | 'stderr', choose: (create: () => unknown) => unknown): void {
  const original = Object.getOwnPropertyDescriptor(process, name)!
  let stream: unknown
  const get = (): unknown => (stream ??= choose(() => original.get?.call(process) ?? original.value))
  Object.defineProperty(process, name, { configurable: true, enumerable: true, get })
}

function isPipe(fd: number): boolean {
  const found = fstatSync(fd)
  return found.isFIFO() || found.isSocket()
}

/** Returns a stream that has written everything when `write` returns, like that of Node.js for a file. */
function blockingStream(fd: number): Writable {
  const streams = createRequire(import.meta.url)('node:stream') as typeof import('node:stream')
  const stream: Writable = new streams.Writable({
    write(bytes: Buffer, _, done) {
      try {
        writeAll(fd, bytes)
      } catch (cause) {
        const error = cause as NodeJS.ErrnoException
        if (error.code === 'EPIPE' && stream.listenerCount('error') === 0) endByBrokenPipe()
        return done(error)
      }
      done()
    },
  })
  return Object.assign(stream, { fd })
}

function writeAll(fd: number, bytes: Buffer): void {
  for (let pos = 0; pos < bytes.length;) {
    try {
      pos += writeSync(fd, bytes, pos)
    } catch (error) {
      if (errorCode(error) !== 'EAGAIN') throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS)
    }
  }
}

/** The owner of a pseudo-terminal, such as `ssh -t`, hangs up once nobody has it open. SIGHUP would end this process. */
function holdTerminal(): void {
  try {
    openSync('/dev/tty', fileConstants.O_RDONLY | fileConstants.O_NONBLOCK)
  } catch {
    // The process has no controlling terminal.
  }
}

/** The number must not stay free: a profile that is written at the exit would get it. */
function replaceByNull(fd: number): void {
  try {
    closeSync(fd)
    openSync(devNull, 'r+')
  } catch {
    // Closed already, or a sandbox has no such device.
  }
}
