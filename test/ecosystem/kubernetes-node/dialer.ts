// Opens one connection after the other until standard input ends, then prints the outcome. Runs in the node's network:
//   node dialer.ts ADDRESS PORT
import { once } from 'node:events'
import { connect } from 'node:net'
import { delay } from '../../support/wait.ts'

export interface Dialed {
  /** Number of accepted connections. */
  readonly count: number
  /** Time and error of each other one. */
  readonly failures: readonly string[]
}

const PAUSE_MS = 10
/** A connection to a pod that is gone gets no answer. */
const TIMEOUT_MS = 20_000

const [host, port] = process.argv.slice(2)
const dialed = { count: 0, failures: [] as string[] } satisfies Dialed
process.stdin.resume()
process.stdout.write('started\n')
while (!process.stdin.readableEnded) {
  const socket = connect({ host, port: Number(port) })
  await once(socket, 'connect', { signal: AbortSignal.timeout(TIMEOUT_MS) }).then(
    () => dialed.count++,
    (error: unknown) => dialed.failures.push(`${new Date().toISOString()} ${String(error)}`),
  )
  socket.destroy()
  await delay(PAUSE_MS)
}
process.stdout.write(JSON.stringify(dialed))
