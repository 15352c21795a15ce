// Ports for servers under test.
// oxlint-disable-next-line eslint-js/no-restricted-syntax -- files of one run must not choose the same ports
import { randomInt } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Below the range that Linux uses for outgoing connections, so that none of them can take a port meanwhile. */
const FIRST_PORT = 12_000
const LAST_PORT = 31_999
const ATTEMPTS_MAX = 200

/** One file with the pid for each port claimed by a test process, which may not listen on it yet. Per user. */
const CLAIMS = join(tmpdir(), `quorate-test-ports${process.getuid?.() || ''}`)

const claimed = new Set<number>()

process.on('exit', () => {
  for (const port of claimed) rmSync(claimOf(port), { force: true })
})

/** Returns a port of 127.0.0.1 that is unused and not claimed by another test process. */
export const freePort = async (): Promise<number> => {
  mkdirSync(CLAIMS, { recursive: true })
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(FIRST_PORT, LAST_PORT + 1)
    if (claim(port) && (await isFree(port))) return port
  }
  throw new Error('no free port on 127.0.0.1')
}

/** Returns a port like `freePort`, and also claims the next one. */
export const freePortPair = async (): Promise<number> => {
  for (;;) {
    const port = await freePort()
    if (claim(port + 1) && (await isFree(port + 1))) return port
  }
}

/** Returns whether a port of 127.0.0.1 accepts a connection. */
export const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port })
    const settle = (isOpen: boolean) => (): void => {
      socket.destroy()
      resolve(isOpen)
    }
    socket.once('connect', settle(true)).once('error', settle(false))
  })

const claimOf = (port: number): string => join(CLAIMS, String(port))

const claim = (port: number): boolean => {
  if (claimed.has(port)) return false
  if (isOwned(port)) return false
  try {
    writeFileSync(claimOf(port), String(process.pid), { flag: 'wx' })
  } catch {
    return false
  }
  claimed.add(port)
  return true
}

/** Removes the claim of a killed process. */
const isOwned = (port: number): boolean => {
  try {
    process.kill(Number(readFileSync(claimOf(port), 'utf8')), 0)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') rmSync(claimOf(port), { force: true })
    return false
  }
}

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const probe = createServer()
    probe.once('error', () => resolve(false))
    probe.listen({ port, host: '127.0.0.1', exclusive: true }, () => probe.close(() => resolve(true)))
  })
