// The large value of an election's leader is sent lazily, and arrives like a small one.
import t from 'tap'
import { GrpcClient } from '../../support/grpc-client.ts'
import { Server } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'

interface Announcement<Bytes = Buffer> {
  readonly header: { readonly revision: string }
  readonly kv: { readonly value: Bytes }
}

await t.test('Leader and Observe deliver a large value, and Observe then follows its key', async (t) => {
  const workbench = new Workbench()
  t.teardown(() => workbench.close())
  const server = await Server.start({ kind: 'quorate', dataDir: workbench.directory() })
  workbench.own({ close: async () => void (await server.kill()) })
  const client = workbench.own(new GrpcClient(server.endpoint))
  const [name, key, value] = [Buffer.from('e'), Buffer.from('e/1'), Buffer.alloc(300_000, 'value')]
  await client.call('KV/Put', { key, value })

  const { header, kv } = await client.call<Announcement>('v3electionpb.Election/Leader', { name })
  t.same([header.revision, kv.value.equals(value)], ['2', true])
  const body = JSON.stringify({ name: name.toString('base64') })
  const response = await fetch(`${server.url}/v3/election/leader`, { method: 'POST', body })
  t.ok(((await response.json()) as Announcement<string>).kv.value === value.toString('base64'))

  const stream = client.stream<Announcement>('v3electionpb.Election/Observe')
  stream.send({ name })
  t.ok((await stream.next())!.kv.value.equals(value))
  await client.call('KV/Put', { key, value: name })
  t.same((await stream.next())!.kv.value, name)
  stream.cancel()
})
