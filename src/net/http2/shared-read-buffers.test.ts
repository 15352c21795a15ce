import { once } from 'node:events'
import { type AddressInfo, createServer, connect, type Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import type { LentBytes } from '../../base/index.ts'
import { SharedReadBuffers } from './shared-read-buffers.ts'

/** A socket accepted by a server, and the client's end of it. */
const pair = async (t: Test): Promise<{ accepted: Socket; client: Socket }> => {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [accepted] = (await once(server, 'connection')) as [Socket]
  t.teardown(() => {
    client.destroy()
    accepted.destroy()
    server.close()
  })
  return { accepted, client }
}

const bytesOf = (chunks: readonly Buffer[]): number => chunks.reduce((sum, { length }) => sum + length, 0)

t.test('small chunks share their memory and stay unchanged', async (t) => {
  const { accepted, client } = await pair(t)
  const chunks: Buffer[] = []
  new SharedReadBuffers().listen(accepted, (chunk) => chunks.push(chunk))
  let sent = ''
  for (let i = 0; i < 100; i++) {
    client.write(`piece ${i}.`)
    sent += `piece ${i}.`
    await until(() => bytesOf(chunks) === sent.length)
  }
  t.equal(Buffer.concat(chunks).toString(), sent)
  t.equal(chunks.length, 100)
  t.equal(new Set(chunks.map(({ buffer }) => buffer)).size, 1, 'this Node.js reads into memory of ours')
})

t.test('reads two sockets at once, more than fits into the memory', async (t) => {
  const readBuffers = new SharedReadBuffers()
  const ends = [await pair(t), await pair(t)]
  const received = ends.map(({ accepted }) => {
    const chunks: Buffer[] = []
    readBuffers.listen(accepted, (chunk) => chunks.push(chunk))
    return chunks
  })
  const sent = ends.map((_, i) => Buffer.alloc(1_000_000, `of socket ${i}, `))
  for (const [i, { client }] of ends.entries()) client.write(sent[i]!)
  await until(() => received.every((chunks) => bytesOf(chunks) === 1_000_000))
  for (const [i, chunks] of received.entries()) t.ok(Buffer.concat(chunks).equals(sent[i]!), `socket ${i}`)
})

t.test('delivers unshifted bytes first; a pause stops reading, and the end is reported', async (t) => {
  const { accepted, client } = await pair(t)
  client.write('first ')
  await once(accepted, 'readable')
  accepted.unshift(accepted.read() as Buffer)
  const chunks: Buffer[] = []
  const ended = once(accepted, 'end')
  new SharedReadBuffers().listen(accepted, (chunk) => chunks.push(chunk))
  client.write('second ')
  await until(() => bytesOf(chunks) === 13)
  accepted.pause()
  await new Promise<void>((resolve) => client.end('third', resolve))
  // Bytes that leave later, on another connection, arrive.
  const other = await pair(t)
  other.client.write('later')
  await once(other.accepted, 'data')
  t.equal(Buffer.concat(chunks).toString(), 'first second ')
  accepted.resume()
  await ended
  t.equal(Buffer.concat(chunks).toString(), 'first second third')
})

t.test('reads a stream that is not a socket of Node.js as usual', async (t) => {
  const stream = new PassThrough()
  const chunks: Buffer[] = []
  new SharedReadBuffers().listen(stream as unknown as Socket, (chunk) => chunks.push(chunk))
  stream.end('all of it')
  await once(stream, 'end')
  t.equal(Buffer.concat(chunks).toString(), 'all of it')
})

t.test('lends each read in the same memory, and poisons it afterwards', async (t) => {
  const { accepted, client } = await pair(t)
  const stream = new PassThrough()
  const readBuffers = new SharedReadBuffers()
  const loans: LentBytes[] = []
  const copies: Buffer[] = []
  for (const socket of [accepted, stream as unknown as Socket]) {
    readBuffers.lend(socket, (chunk) => {
      loans.push(chunk)
      copies.push(readBuffers.keep(chunk, 0, chunk.length))
    })
  }
  const written = Buffer.from('three')
  for (const [i, write] of [
    () => client.write('one'),
    () => client.write('two'),
    () => stream.write(written),
  ].entries()) {
    write()
    await until(() => copies.length > i)
  }
  t.same(copies.map(String), ['one', 'two', 'three'])
  t.same(new Set(loans.flatMap((loan) => Array.from(loan))), new Set([0xdb]))
  t.equal(written.toString(), 'three', 'the bytes of the writer stay')
  // @ts-expect-error Lent bytes must not pass for bytes that may be kept.
  const [first, second]: Uint8Array[] = loans
  t.equal(first!.buffer, second!.buffer)
})
