// Writes numbered keys until standard input ends, then prints the outcome. Runs in the node's network:
//   node writer.ts '{ "endpoints": "http://etcd-client.NAMESPACE:2379" }'...      options of `connect`, for each client
import { once } from 'node:events'
import { type ConnectOptions, connect } from '#src/connect.ts'
import { Ledger } from '../../support/ledger.ts'

export interface Written {
  /** Number of acknowledged writes. */
  readonly count: number
  /** Acknowledged writes that the store does not have. */
  readonly missing: readonly string[]
  /** Time, endpoints and error of each failed write. The client repeats only those that no member can have seen. */
  readonly failures: readonly string[]
  /** Longest time between two acknowledgements. */
  readonly pauseMs: number
}

const all = process.argv.slice(2).map((text) => JSON.parse(text) as ConnectOptions)
const clients = await Promise.all(all.map((options) => connect(options)))
process.stdout.write('started\n')
const ledger = new Ledger({ pauseMs: 5 * clients.length })
const failures: string[] = []
const writers = clients.map((client, i) =>
  ledger.startWritingWith(({ key, value }) =>
    client.put(key, value).then(
      ({ revision }) => revision,
      (error: unknown) =>
        void failures.push(`${new Date().toISOString()} ${String(all[i]!.endpoints)} ${String(error)}`),
    ),
  ),
)
await once(process.stdin.resume(), 'end')
await Promise.all(writers.map((writer) => writer.close()))
const missing = ledger.lostIn(await clients[0]!.getPrefix('ledger/'))
const written: Written = { count: ledger.size, missing, failures, pauseMs: Math.round(ledger.longestPauseMs) }
process.stdout.write(JSON.stringify(written))
await Promise.all(clients.map((client) => client.close()))
