// Writes numbered keys until standard input ends, then prints what became of them. Runs in the node's network:
//   node writer.js '{ "endpoints": "http://etcd-client.NAMESPACE:2379" }'      options of `connect`
import { type ConnectOptions, connect } from '#src/connect.js'
import { delay } from '../../support/wait.js'

export interface Written {
  /** Number of acknowledged writes. */
  readonly count: number
  /** Acknowledged keys that the store does not have. */
  readonly missing: readonly string[]
  /** Longest time between two acknowledgements. */
  readonly pauseMs: number
}

const PREFIX = 'written/'
const PAUSE_MS = 5

const client = await connect(JSON.parse(process.argv[2]!) as ConnectOptions)
let isOver = false
process.stdin.resume().once('end', () => (isOver = true))
process.stdout.write('writing\n')
let count = 0
let pauseMs = 0
for (let last = performance.now(); !isOver; await delay(PAUSE_MS)) {
  try {
    await client.put(`${PREFIX}${count}`, 'x')
  } catch {
    // The outcome is unknown: the same key comes again.
    continue
  }
  count++
  pauseMs = Math.max(pauseMs, Math.round(performance.now() - last))
  last = performance.now()
}
const found = new Set((await client.getPrefix(PREFIX, { keysOnly: true })).map(({ key }) => key))
const missing = Array.from({ length: count }, (_, i) => `${PREFIX}${i}`).filter((key) => !found.has(key))
process.stdout.write(JSON.stringify({ count, missing, pauseMs } satisfies Written))
await client.close()
