// Runs: quick
import t from 'tap'
import { Ledger, type Pair } from './ledger.ts'
import { Workbench } from './workbench.ts'

t.test('finds a deleted put, a changed value and a changed revision on a real member', async (t) => {
  const member = (await new Workbench(t).startCluster({ kind: 'quorate', size: 1 })).members[0]!
  const ledger = new Ledger()
  await ledger.write(member, 3)
  const writer = ledger.startWriting([member])
  await ledger.progress(5)
  await writer.close()
  t.equal(ledger.size, 3 + writer.count)
  t.same(await ledger.lostOn(member), [])
  await member.client.call('KV/DeleteRange', { key: Buffer.from('ledger/0') })
  await member.client.call('KV/Put', { key: Buffer.from('ledger/1'), value: Buffer.from('other') })
  await member.client.call('KV/Put', { key: Buffer.from('ledger/2'), ignore_value: true })
  const lost = [0, 1, 2].map((i) => `lost: revision ${i + 2}, ledger/${i}`)
  t.same(await ledger.lostOn(member), lost)
})

t.test('puts without a response may be missing; acknowledged ones may not, even at the right revision', async (t) => {
  const stored: (Pair & { modRevision: number })[] = []
  const ledger = new Ledger({ lanes: 3 })
  let sent = 0
  const writer = ledger.startWritingWith(async (pair) =>
    sent++ % 2 === 0 ? stored.push({ ...pair, modRevision: stored.length + 1 }) : undefined,
  )
  await ledger.progress(5)
  await writer.close()
  t.same(ledger.lostIn(stored), [])
  t.equal(ledger.lostIn([]).length, stored.length)
  t.same(ledger.lostIn(stored.with(0, { ...stored[0]!, value: 'other' })), ['lost: revision 1, ledger/0'])
})

t.test('fails when two puts get the same revision', async (t) => {
  const writer = new Ledger({ lanes: 2 }).startWritingWith(async () => 7)
  await t.rejects(writer.close(), /revision 7 given to two writes: ledger\/0, ledger\/1/)
})
