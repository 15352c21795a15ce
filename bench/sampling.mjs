// CPU time that the sample of `quorate top` adds to a put, by the rate of calls:
//   npm run bench -- sampling
import { systemClock } from '#src/host/index.js'
import { etcdserverpb } from '#src/proto/index.js'
import { CallSamples } from '#src/telemetry/activity/index.js'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { column, compare } from './support/rounds.mjs'

const CALLS = sized(2_000_000, 1000)
const PUT = { service: 'etcdserverpb.KV', method: 'Put', kind: 'unary' }
const { PutRequest, PutRequestCodec } = etcdserverpb
const fields = { key: Buffer.from('/registry/pods/default/web-5d4f8c7b9-x2x7k'), value: Buffer.alloc(256) }
const bytes = PutRequestCodec.encode(Object.assign(new PutRequest(), fields))
const call = {
  metadata: { get: () => 'grpc-go/1.72.0' },
  peer: '10.0.0.1:50000',
  identity: { kind: 'user', name: 'apiserver' },
  decodeRequest: () => PutRequestCodec.decode(bytes),
}

function measure({ rate }) {
  let nextSecond
  const clock = { monotonicMs: () => systemClock.monotonicMs(), every: (_ms, callback) => (nextSecond = callback) }
  const samples = new CallSamples(clock, { below: () => 1 })
  const before = process.cpuUsage()
  for (let i = 1; i <= CALLS; i++) {
    // The invoker reads the clock once for the sample.
    samples.record(PUT, call, 1, bytes.length, 1 + (clock.monotonicMs() % 1), false)
    if (i % rate === 0) nextSecond()
  }
  const { user, system } = process.cpuUsage(before)
  return { us: (user + system) / CALLS }
}

const setups = [200, 2000, 15_000, 50_000].map((rate) => ({ title: `${rate} calls/s`, rate }))
await compare({ ...readOptions({}), contenders: ['quorate'], setups, measure, columns: { 'µs a call': column('us') } })
