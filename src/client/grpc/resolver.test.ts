import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { rejects } from '#support/match.ts'
import { stayAwake, systemClock as clock } from '../../host/index.ts'
import { GrpcLink } from './grpc-link.ts'
import { createTargetResolver } from './resolver.ts'

const PATIENT_MS = 60_000

t.teardown(stayAwake())

t.test('a link dials the addresses of its lookup, and asks again after a failure', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const asked: string[] = []
  const lookup = async (host: string): Promise<string[]> => {
    if (asked.push(host) === 1) throw new Error(`lookup ${host}: no such host`)
    return ['127.0.0.1']
  }
  const endpoint = `localhost:${(server.address() as AddressInfo).port}`
  const link = new GrpcLink({ clock, endpoint, resolver: createTargetResolver({ addresses: lookup, clock }) })
  t.teardown(() => void (link.close(), server.close()))
  await link.dial(PATIENT_MS, true)
  t.strictSame(asked, ['localhost', 'localhost'])
})

t.test('a failed dial has the reason of the lookup, or of the address', async (t) => {
  const lookup = (host: string): Promise<string[]> => Promise.reject(new Error(`lookup ${host}: no such host`))
  for (const [endpoint, message] of [
    ['localhost:1', /: lookup localhost: no such host$/],
    ['localhost', /: lookup localhost: no such host$/],
    ['localhost:65536', /: address localhost:65536: invalid port$/],
    ['', /: lookup : no such host$/],
  ] as const) {
    const link = new GrpcLink({ clock, endpoint, resolver: createTargetResolver({ addresses: lookup, clock }) })
    await rejects(t, link.dial(PATIENT_MS, false), { message }, endpoint)
    link.close()
  }
})
