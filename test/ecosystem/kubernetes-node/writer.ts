// Writes numbered keys until standard input ends, then prints the outcome. Runs in the node's network:
//   node writer.js '{ "endpoints": "http://etcd-client.NAMESPACE:2379" }'      options of `connect`
import { once } from 'node:events'
import { type ConnectOptions, connect } from '#src/connect.js'
import { Ledger } from '../../support/ledger.js'

export interface Written {
  /** Number of acknowledged writes. */
  readonly count: number
  /** Acknowledged writes that the store does not have. */
  readonly missing: readonly string[]
  /** Longest time between two acknowledgements. */
  readonly pauseMs: number
}

const client = await connect(JSON.parse(process.argv[2]!) as ConnectOptions)
process.stdout.write('started\n')
const ledger = new Ledger({ pauseMs: 5 })
const writer = ledger.startWritingWith(({ key, value }) =>
  client.put(key, value).then(
    ({ revision }) => revision,
    () => undefined,
  ),
)
await once(process.stdin.resume(), 'end')
await writer.close()
const missing = ledger.lostIn(await client.getPrefix('ledger/'))
const written: Written = { count: ledger.size, missing, pauseMs: Math.round(ledger.longestPauseMs) }
process.stdout.write(JSON.stringify(written))
await client.close()
