// The ports of a single member without `address`. The holder of the directory's lock chooses them, and records them in
// `tools.sh`, from which the other workers learn them.

import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { errorCode } from '../../base/index.ts'
import { listen } from '../../host/index.ts'
import { optionsToArguments } from '../config/index.ts'
import type { MemberSetup } from './messages.ts'
import { addressOptions, clientUrlOf, singleAt } from './topology.ts'

/** No service is registered at these ports, and Linux gives none of them to outgoing connections. */
const PORTS = { first: 61_000, end: 65_534 }
const PICKS_MAX = 200
/**
 * A process that ends may lose its lock a moment before its ports. Changing them for that would strand the tools that
 * run.
 */
const RECORDED_PAUSES_MS = [0, 50, 250, 700]

/** Returns `setup` with the recorded ports, or with others if there are none or they are taken. */
export async function withFreePorts(setup: MemberSetup, recorded: number | undefined): Promise<MemberSetup> {
  const own = singleAt(await choosePort(recorded))
  // Of two equal flags, the later one counts.
  const flags = [...setup.flags, ...optionsToArguments(addressOptions(own, [own]))]
  return { ...setup, flags, endpoint: clientUrlOf(own) }
}

async function choosePort(recorded: number | undefined): Promise<number> {
  if (recorded !== undefined) {
    for (const pauseMs of RECORDED_PAUSES_MS) {
      await sleep(pauseMs)
      if (!(await arePortsTaken(recorded))) return recorded
    }
  }
  for (let picks = 0; picks < PICKS_MAX; picks++) {
    const port = randomInt(PORTS.first, PORTS.end)
    if (!(await arePortsTaken(port))) return port
  }
  throw new Error(`no free ports from ${PORTS.first} on; choose two with address: '127.0.0.1:PORT'`)
}

/** Checks a client port and the peer port after it. */
export const arePortsTaken = async (port: number): Promise<boolean> => (await isTaken(port)) || isTaken(port + 1)

/** Windows reserves ranges of ports with `EACCES`. Any other failure is left to the server, which reports it. */
const isTaken = (port: number): Promise<boolean> => {
  const probe = createServer((socket) => socket.destroy())
  return listen(probe, { host: '127.0.0.1', port }).then(
    () => new Promise((resolve) => probe.close(() => resolve(false))),
    (error: unknown) => ['EADDRINUSE', 'EACCES'].includes(errorCode(error) ?? ''),
  )
}
