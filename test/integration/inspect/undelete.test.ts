// `quorate undelete` with leases, a compaction, an archive and a writer that races with it.
import t from 'tap'
import { seededRandom } from '#support/base.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { Archivers } from '../backup/archivers.js'
import { relayTo } from '../embed/relay.js'
import { Operator, fill } from './support.js'

t.setTimeout(5 * 60_000)
const workbench = new Workbench(t)
const server = await workbench.start('quorate')
const operator = new Operator(workbench, server.endpoint)
const client = await operator.connect()
const stateOf = async (prefix: string) =>
  (await client.getPrefix(prefix)).map(({ key, value, lease }) => [key, value, lease])

t.test('one key gets its last value, and its neighbours stay deleted', async (t) => {
  for (const [key, value] of [
    ['k', 'old'],
    ['k', 'last'],
    ['k2', 'other'],
  ] as const)
    await client.put(key, value)
  await client.deletePrefix('k')
  t.match(await operator.json('undelete', 'k', '--apply'), { key: 'k', outcome: 'restore', valueBytes: 4 })
  t.same(await stateOf('k'), [['k', 'last', 0n]])
  t.match(await operator.attempt('undelete', 'k', '--apply'), { code: 1, stderr: /no such deletion/ })
})

t.test('a key keeps its lease, and stays deleted if that has ended', async (t) => {
  const [alive, ended] = [await client.lease(600), await client.lease(600)]
  await client.put('l/alive', 'a', { lease: alive })
  await client.put('l/ended', 'e', { lease: ended })
  await ended.revoke()
  await client.deletePrefix('l/')
  t.match(
    await operator.run('undelete', '--prefix', 'l/', '--apply'),
    /skip l\/ended \(its lease has ended.*\nRestored 1 key .*, skipped 1/,
  )
  await operator.run('undelete', '--prefix', 'l/', '--apply', '--without-lease')
  t.same(await stateOf('l/'), [
    ['l/alive', 'a', alive.id],
    ['l/ended', 'e', 0n],
  ])
})

t.test('never overwrites a key that is written while it runs', async (t) => {
  const keyAt = (i: number): string => `race/${String(i).padStart(4, '0')}`
  await fill(client, 2500, keyAt, 'restored')
  await client.deletePrefix('race/')
  const relay = workbench.own(await relayTo(server.url))
  // The first write follows the first page of its plan, which has the keys up to 999.
  const held = relay.holdAt('restored')
  const undelete = new Operator(workbench, relay.endpoint).spawn(['undelete', '--prefix', 'race/', '--apply'])
  const release = await held
  await fill(client, 1000, (i) => keyAt(500 + i), 'newer')
  release()
  t.equal((await undelete.exited).code, 0)
  t.match(undelete.stdout, /^skip race\/0999 \(exists\)$/m)
  const expected = Array.from({ length: 2500 }, (_, i) => [keyAt(i), i >= 500 && i < 1500 ? 'newer' : 'restored', 0n])
  t.same(await stateOf('race/'), expected)
})

t.test('after a compaction, the keys come from an archive', async (t) => {
  await fill(client, 50, (i) => `a/${i}`, 'in the snapshot')
  const archivers = new Archivers(workbench, server.endpoint, seededRandom())
  await archivers.following(archivers.start())
  const list = ['backup', 'list', '--from', archivers.directory, '-w', 'json']
  const archived = (revision: number) =>
    waitFor('the archive', async () => new RegExp(`:${revision}\\b`).test((await operator.attempt(...list)).stdout), {
      timeoutMs: 60_000,
      intervalMs: 100,
    })
  await archived((await client.cluster.status()).revision)
  await client.put('a/1', 'in the log')
  await client.delete('a/2')
  const { revision } = await client.put('b', 'outside')
  const before = await stateOf('a/')
  await client.delete('b')
  const { revision: deletedAt } = await client.deletePrefix('a/')
  await archived(deletedAt)
  await archivers.stop()
  await client.compact(deletedAt)
  // The index keeps no key that the compaction's own revision has deleted.
  const isForgotten = async () => (await operator.attempt('undelete', 'a/1')).code === 1
  await waitFor('the end of the compaction', isForgotten)
  t.match((await operator.attempt('undelete', 'a/1')).stderr, /no such deletion .* after a compaction, use --from/)
  t.match(await operator.attempt('undelete', 'a/1', `--to-revision=${revision}`), { code: 1, stderr: /compacted/ })

  await client.put('a/0', 'newer')
  const args = ['undelete', '--prefix', 'a/', '--from', archivers.directory, `--to-revision=${revision}`]
  t.match(await operator.run(...args), /skip a\/0 \(exists\)[^]*Would restore 48 keys/)
  t.equal((await stateOf('a/')).length, 1)
  await operator.run(...args, '--apply')
  t.same(await stateOf('a/'), [['a/0', 'newer', 0n], ...before.slice(1)])
  t.equal(await client.get('b'), undefined)
})
