import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { matches } from '#support/match.ts'
import type { MemberId } from '../../base/index.ts'
import { LogLines } from '#support/member.ts'
import { EtcdMembers } from './etcd-members.ts'

function world() {
  const etcd = new Set<bigint>()
  const versions = new Map<bigint, string>()
  const asked: bigint[] = []
  const authStore = { enabled: false }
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
    authStore,
    network: {
      isEtcd: (id) => etcd.has(id),
      query: async <Res>(id: MemberId) => {
        asked.push(id)
        if (!versions.has(id)) throw new Error('down')
        return { server: versions.get(id) } as Res
      },
    },
    requestTimeoutMs: 1000,
    logger,
  })
  return { etcd, versions, asked, authStore, logger, one }
}

t.test('logs once when quorate-only features are disabled, and once when they are enabled again', async (t) => {
  const { etcd, logger, one } = world()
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

t.test('warns while authentication is on and an etcd member checks fewer permissions', async (t) => {
  const { etcd, versions, asked, authStore, logger, one } = world()
  const warnings = async (): Promise<string[]> => {
    for (let i = 0; i < 2; i++) {
      one.check()
      await nextTurn()
    }
    return logger.lines.splice(0).filter((line) => line.startsWith('warn'))
  }
  etcd.add(2n).add(3n)
  versions.set(2n, '3.5.16').set(3n, '3.5.30')
  t.same([await warnings(), one.warning, asked], [[], undefined, []], 'without authentication')

  authStore.enabled = true
  matches(t, await warnings(), [/^warn etcd on 2 \(3\.5\.16\) applies .* upgrade etcd to 3\.5\.30 /])
  versions.delete(2n)
  t.same(await warnings(), [], 'the log has it once')
  matches(t, one.warning, /3\.5\.16/, 'the member is only down')

  versions.set(2n, '3.5.30')
  t.same([await warnings(), one.warning], [[], undefined], 'after its upgrade')
  versions.set(3n, '3.5.29')
  matches(t, await warnings(), [/on 3 \(3\.5\.29\)/])
  authStore.enabled = false
  t.equal(one.warning, undefined, 'after authentication is turned off')
  authStore.enabled = true
  etcd.delete(3n)
  t.equal(one.warning, undefined, 'after its replacement')
})

t.test('asks a slow etcd member only once at a time', async (t) => {
  const { etcd, asked, authStore, one } = world()
  etcd.add(2n)
  authStore.enabled = true
  one.check()
  one.check()
  t.same(asked, [2n])
})
