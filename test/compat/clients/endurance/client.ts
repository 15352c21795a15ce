// Runs the commands of scenario.ts with grpc-js. Arguments: the directory that has the library, HOST:PORT, the lease.
import type * as Grpc from '@grpc/grpc-js'
import { type ServiceDefinition, loadSync } from '@grpc/proto-loader'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { RangeResponse, WatchResponse } from '../../../support/messages.ts'
import { repositoryRoot } from '../../../support/repository.ts'

const [directory, endpoint, ID] = process.argv.slice(2) as [string, string, string]
const grpc = createRequire(join(directory, 'package.json'))('@grpc/grpc-js') as typeof Grpc
const services = loadSync('etcdserverpb/rpc.proto', { includeDirs: [join(repositoryRoot, 'proto')], keepCase: true })
const methodOf = (service: string, name: string) => (services[`etcdserverpb.${service}`] as ServiceDefinition)[name]!
const client = new grpc.Client(endpoint, grpc.credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 })

const open = (service: string, name: string): Grpc.ClientDuplexStream<object, object> => {
  const { path, requestSerialize, responseDeserialize } = methodOf(service, name)
  return client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
}

/** Returns a function that waits for the next message of the stream. */
const readerOf = <T>(stream: AsyncIterable<unknown>): (() => Promise<T>) => {
  const messages = stream[Symbol.asyncIterator]()
  return async () => (await messages.next()).value as T
}

const outcomes: Promise<string>[] = []
let lastCall: { cancel(): void } | undefined

function startCall(name: string, request: object, timeoutUs: number): void {
  const { path, requestSerialize, responseDeserialize } = methodOf('KV', name)
  const options = timeoutUs === 0 ? {} : { deadline: Date.now() + timeoutUs / 1000 }
  const outcome = new Promise<string>((resolve) => {
    const done = (error: Grpc.ServiceError | null, { kvs = [] }: Partial<RangeResponse> = {}): void =>
      resolve(error ? `!${error.code}` : `${kvs.reduce((sum, { value }) => sum + value.length, 0)}`)
    lastCall = client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, options, done)
  })
  outcomes.push(outcome)
}

function startStream(): void {
  const stream = open('Lease', 'LeaseKeepAlive').end({ ID })
  const outcome = stream.toArray().then(
    ({ length }) => `${length}`,
    ({ code }: Grpc.ServiceError) => `!${code}`,
  )
  outcomes.push(outcome)
}

const [watch, lease] = [open('Watch', 'Watch'), open('Lease', 'LeaseKeepAlive')]
const nextOfWatch = readerOf<WatchResponse>(watch)
const nextOfLease = readerOf<{ TTL: unknown }>(lease)
watch.write({ create_request: { key: Buffer.from('watched') } })
await nextOfWatch()
console.log('ready')

for await (const line of createInterface({ input: process.stdin })) {
  const [command, count, timeoutUs, key = '', rest = ''] = line.split(' ')
  const repeat = (start: () => void): void => Array.from({ length: Number(count) }).forEach(start)
  switch (command) {
    case 'put':
      repeat(() => startCall('Put', { key: Buffer.from(key), value: Buffer.alloc(Number(rest)) }, Number(timeoutUs)))
      break
    case 'get':
      repeat(() => startCall('Range', { key: Buffer.from(key), range_end: Buffer.from(rest) }, Number(timeoutUs)))
      break
    case 'streams':
      repeat(startStream)
      break
    case 'cancel':
      lastCall!.cancel()
      break
    case 'collect':
      console.log((await Promise.all(outcomes.splice(0))).join(' '))
      break
    case 'event':
      console.log(`${(await nextOfWatch()).events[0]!.kv.value}`)
      break
    case 'renew':
      lease.write({ ID })
      console.log(`${(await nextOfLease()).TTL}`)
      break
    case 'close':
      client.close()
      console.log('closed')
      break
    case 'leave':
      watch.cancel()
      lease.end()
      console.log('left')
      break
    default:
      throw new Error(line)
  }
}
