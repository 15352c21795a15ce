// Snapshots between quorate and etcd members.

import { createHash } from 'node:crypto'
import t, { type Test } from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { raftpb } from '../../proto/index.ts'
import { Source, type TestMember, TestReceipt, snapshotMessage } from '#support/net/peer.ts'
import { writeLengthPrefixed } from './stream-codecs.ts'
import { FakeEtcd, startSwitched } from '#support/net/rafthttp.ts'

const MIB = 1024 * 1024

const start = async (t: Test): Promise<readonly [TestMember, FakeEtcd]> => {
  const [member, etcd] = [await startSwitched(1), await FakeEtcd.start(2)]
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [])
  await until(() => member.network.isEtcd(etcd.id))
  return [member, etcd]
}

const never = (): AbortSignal => new AbortController().signal
const hashOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** The beginning of each bbolt file. */
const databaseHead = (): Buffer => {
  const head = Buffer.alloc(4096)
  head.writeUInt32LE(0xed0cdaed, 16)
  return head
}

t.test('sends the message and the file in one request', async (t) => {
  const [member, etcd] = await start(t)
  const rest = seededRandom().bytes(3 * MIB)
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    yield databaseHead()
    for (let at = 0; at < rest.length; at += 99_999) yield rest.subarray(at, at + 99_999)
  }
  const snapshot = snapshotMessage(member, etcd.id)
  t.ok(await member.network.sendSnapshot(snapshot, chunks(), never()))
  t.same(etcd.received.at(-1)?.snapshot?.metadata?.index, snapshot.snapshot?.metadata?.index)
  t.equal(hashOf(etcd.databases[0]!), hashOf(Buffer.concat([databaseHead(), rest])))
  t.equal(member.metrics.of('etcd_network_snapshot_send_success', '2'), 1)
})

t.test('never sends rows to an etcd member', async (t) => {
  const [member, etcd] = await start(t)
  const rows = new Source([5000, 5000])
  t.notOk(await member.network.sendSnapshot(snapshotMessage(member, etcd.id), rows, never()))
  t.ok(rows.isEnded)
  t.same(etcd.databases, [])
  t.notOk(etcd.paths.includes('/raft/snapshot'))
})

t.test('ends a transfer when it is aborted, or the network is closed', async (t) => {
  const [member, etcd] = await start(t)
  const endless = async function* (): AsyncGenerator<Uint8Array> {
    for (;;) {
      yield databaseHead()
      await new Promise(setImmediate)
    }
  }
  const abort = new AbortController()
  const sending = member.network.sendSnapshot(snapshotMessage(member, etcd.id), endless(), abort.signal)
  await until(() => etcd.paths.includes('/raft/snapshot'))
  abort.abort()
  t.notOk(await sending)
  const last = member.network.sendSnapshot(snapshotMessage(member, etcd.id), endless(), never())
  await until(() => etcd.paths.filter((path) => path === '/raft/snapshot').length === 2)
  await member.network.close()
  t.notOk(await last)
  t.same(etcd.databases, [], 'no part was taken for the whole')
})

t.test('receives the message and the file', async (t) => {
  const [member, etcd] = await start(t)
  const receipt = new TestReceipt(member)
  const database = Buffer.concat([databaseHead(), seededRandom().bytes(2 * MIB)])
  const parts: Uint8Array[] = []
  writeLengthPrefixed(snapshotMessage(etcd.id, member), parts)
  const body = Buffer.concat([...parts, database])
  const reply = await etcd.ask(member, 'POST', '/raft/snapshot', {}, body)
  t.equal(reply.status, 204)
  t.equal(receipt.ended, 'finished', 'before the response')
  t.equal(receipt.hash.digest('hex'), hashOf(database))
  t.equal(member.receiver.messages.at(-1)?.type, raftpb.MessageType.MsgSnap)

  member.receiver.receipt = async () => undefined
  const unwanted = await etcd.ask(member, 'POST', '/raft/snapshot', {}, body)
  t.same([unwanted.status, unwanted.text], [500, 'failed to save KV snapshot (the snapshot is not wanted)\n'])

  const failing = new TestReceipt(member)
  failing.failure = new Error('no space left on device')
  const failed = await etcd.ask(member, 'POST', '/raft/snapshot', {}, body)
  t.same([failed.status, failed.text], [500, 'failed to save KV snapshot (no space left on device)\n'])
  t.equal(failing.ended, 'aborted')
})

t.test('a file that is cut off is never taken', async (t) => {
  const [member, etcd] = await start(t)
  const receipt = new TestReceipt(member)
  const parts: Uint8Array[] = []
  writeLengthPrefixed(snapshotMessage(etcd.id, member), parts)
  const body = Buffer.concat([...parts, databaseHead()])
  const cut = etcd.ask(member, 'POST', '/raft/snapshot', { 'Content-Length': String(body.length + 1) }, body)
  cut.catch(() => undefined)
  await until(() => receipt.sizeBytes === 4096)
  etcd.hangUp()
  await until(() => receipt.ended !== undefined)
  t.equal(receipt.ended, 'aborted')
  await t.rejects(cut)
})
