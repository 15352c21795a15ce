import t from 'tap'
import { until } from '#support/base.js'
import { chat, serve } from '#support/net.js'
import { HTTP2_LIMITS } from '../http2/index.js'

t.test('a lent message is sent at once or refused, and never overtakes another', async (t) => {
  const served = await serve()
  const client = chat(served.client, 'Endless').on('error', () => undefined)
  t.teardown(() => served.close())
  const received: string[] = []
  client.on('data', (message: Buffer) => received.push(message.toString()))
  await served.echo.events.until('chat open')
  const call = served.echo.streams[0]!
  const lend = (text: string): boolean => {
    const memory = Buffer.from(`<${text}>`)
    const isSent = call.trySendLent!(memory, 1, memory.length - 1)
    memory.fill(0)
    return isSent
  }

  t.notOk(lend('before the headers'))
  const sent = ['first']
  call.send('first')
  t.notOk(lend('x'.repeat(HTTP2_LIMITS.smallBytes)), 'a large message')
  // With its prefix, a message of 16,379 bytes fills one frame.
  for (const sizeBytes of [0, 100, 16_379, 16_380, 30_000]) {
    sent.push(Buffer.alloc(sizeBytes, `${sizeBytes} bytes, `).toString())
    await until(() => lend(sent.at(-1)!))
  }
  sent.push('q'.repeat(200_000))
  call.send(sent.at(-1)!)
  t.notOk(lend('behind a queue'))
  await until(() => received.length === sent.length)
  t.ok(received.join() === sent.join())
  call.end()
  t.notOk(lend('after the end'))
})
