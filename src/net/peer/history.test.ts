// Links between members whose histories get their names. test/sim/histories.test.ts has whole clusters.
import t from 'tap'
import { until } from '#support/base.ts'
import { connected, join, message, startMember } from '#support/net/peer.ts'
import { type HistoryName, namesDiffer, parseHistoryName } from '../../base/index.ts'
import { raftpb } from '../../proto/index.ts'
import type { HistoryJudge } from './options.ts'

const [ONE, OTHER] = ['1-1111111111111111', '2-2222222222222222'] as const
const REFUSED = 'refused a member whose data has a different origin'

async function start(id: number, name?: HistoryName) {
  const history: HistoryJudge & { name: HistoryName | undefined } = {
    name,
    judge: (claim) => (namesDiffer(history.name, parseHistoryName(claim)) ? 'other' : 'compatible'),
    acceptsQuery: () => true,
    onAccepted: () => undefined,
    adopt: () => undefined,
  }
  return { history, ...(await startMember(id, { history, historyClaim: () => history.name ?? 'unnamed-0' })) }
}

for (const [who, senderName, receiverName] of [
  ['the sender', undefined, OTHER],
  ['the receiver', ONE, undefined],
] as const) {
  t.test(`no message passes after ${who} has got another name on an open link`, async (t) => {
    const [sender, receiver] = [await start(1, senderName), await start(2, receiverName)]
    t.teardown(() => Promise.all([sender.close(), receiver.close()]))
    join(sender, receiver)
    await connected(sender, receiver)
    sender.history.name = ONE
    receiver.history.name = OTHER
    const types = [raftpb.MessageType.MsgHeartbeat, raftpb.MessageType.MsgApp]
    sender.network.send(types.map((type) => message(type, sender, receiver)))
    await until(() => receiver.receiver.messages.length > 0 || receiver.log.count(REFUSED) > 0)
    t.same(receiver.receiver.messages, [])
  })
}

t.test('a link stays open when both get the same name', async (t) => {
  const [a, b] = [await start(1), await start(2)]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  const sinceMs = a.network.activeSinceMs(b.id)
  a.history.name = b.history.name = ONE
  a.network.send([message(raftpb.MessageType.MsgHeartbeat, a, b)])
  await until(() => b.receiver.messages.length > 0)
  t.equal(a.network.activeSinceMs(b.id), sinceMs)
})

for (const verdict of ['vouched', 'compatible'] as const) {
  t.test(`a member without a name adopts that of a peer only if it vouches: ${verdict}`, async (t) => {
    const [unnamed, named] = [await start(1), await start(2, ONE)]
    t.teardown(() => Promise.all([unnamed.close(), named.close()]))
    const adopted = new Set<string>()
    unnamed.history.adopt = (name) => void adopted.add(name)
    named.history.judge = () => verdict
    join(unnamed, named)
    await connected(unnamed, named)
    t.same([...adopted], verdict === 'vouched' ? [ONE] : [])
  })
}
