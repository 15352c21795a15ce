import t from 'tap'
import { matches } from '#support/match.js'
import type { MemberId } from '../../base/index.js'
import { LogLines } from '#support/member.js'
import { EtcdMembers } from './etcd-members.js'

t.test('logs once when quorate-only features are disabled, and once when they are enabled again', async (t) => {
  const etcd = new Set<bigint>()
  const logger = new LogLines()
  const members = [1n, 2n, 3n].map((id) => ({
    id: id as MemberId,
    peerUrls: [],
    clientUrls: [],
    isLearner: false,
    name: '',
  }))
  const one = new EtcdMembers({
    membership: { members: () => members },
    network: { isEtcd: (id) => etcd.has(id) },
    logger,
  })
  const changes: [() => unknown, bigint[], number][] = [
    [() => undefined, [], 0],
    [() => etcd.add(2n).add(9n), [2n], 1],
    [() => etcd.add(3n), [2n, 3n], 1],
    [() => etcd.clear(), [], 2],
  ]
  for (const [change, ids, lines] of changes) {
    change()
    one.check()
    one.check()
    t.same([one.ids(), one.any, logger.lines.length], [ids, ids.length > 0, lines])
  }
  matches(t, logger.lines, [/^info etcd members take part/, /^info no etcd member is left/])
})
