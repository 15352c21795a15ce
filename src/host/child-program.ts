// Runs a program with what this process has inherited.
//
// `spawn` of Node.js resets ignored signals, as under `nohup`, and makes the shared output blocking. It serves where the
// C library cannot be called, and for a program that `posix_spawn` does not start: it has the error, or runs a script
// without `#!` in a shell.

import { type IOType, spawn } from 'node:child_process'
import { constants } from 'node:os'
import { environmentBytes } from './inheritance.js'
import { keepOnExec, spawnProgram, waitStatus } from './libc.js'

/** Interval of the checks beside those at SIGCHLD, which a worker thread does not get. */
const CHECK_MS = 500

export type ProgramEnd = { readonly code: number } | { readonly signal: string }

/**
 * The program shares the output and `descriptors`, but not the input.
 * @throws Error with the `code` of the system if it does not start
 */
export function runChildProgram(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
  descriptors: readonly number[],
): Promise<ProgramEnd> {
  const shared = [1, 2, ...descriptors]
  shared.forEach(keepOnExec)
  // A C string would end at a zero byte, which `spawn` refuses.
  const args = words.some((word) => word.includes('\0')) ? undefined : words.map((word) => Buffer.from(word))
  const pid = args && spawnProgram(args, environmentBytes(env))
  return pid === undefined ? runByNode(words, env, shared) : endOf(pid)
}

function endOf(pid: number): Promise<ProgramEnd> {
  return new Promise((resolve) => {
    const check = (): void => {
      const status = waitStatus(pid)
      if (status === undefined) return
      process.off('SIGCHLD', check)
      clearInterval(timer)
      const number = status & 0x7f
      const [signal = `signal ${number}`] = Object.entries(constants.signals).find(([, one]) => one === number) ?? []
      resolve(number === 0 ? { code: status >> 8 } : { signal })
    }
    // Unlike a listener, the timer keeps the process alive.
    const timer = setInterval(check, CHECK_MS)
    process.on('SIGCHLD', check)
    check()
  })
}

function runByNode(
  [name = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  shared: readonly number[],
): Promise<ProgramEnd> {
  const stdio = Array.from({ length: Math.max(...shared) + 1 }, (_, fd): IOType | number =>
    shared.includes(fd) ? fd : 'ignore',
  )
  return new Promise((resolve, reject) => {
    spawn(name, args, { env, stdio })
      .once('error', reject)
      .once('exit', (code, signal) => resolve(code === null ? { signal: signal! } : { code }))
  })
}
