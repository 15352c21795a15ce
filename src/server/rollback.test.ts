import t from 'tap'
import { type MemberId, memberId } from '../base/index.ts'
import { type RollbackParts, decideOnEtcdDatabase } from './rollback.ts'

type Other = 'etcd' | 'quorate' | 'absent'

const CASES: readonly [string, string | undefined, readonly Other[], readonly string[], boolean | undefined][] = [
  ['open beside an etcd member', '3.7.0', ['quorate', 'etcd'], [], true],
  ['open at a lower version', '3.5.0', ['quorate'], [], true],
  ["open while etcd's files are there", '3.7.0', [], ['snap', 'etcd.2'], true],
  ['closed when all members run quorate', '3.7.0', ['quorate', 'quorate'], ['etcd.tmp'], false],
  ['unknown while a member is not connected', '3.7.0', ['quorate', 'absent'], [], undefined],
  ['unknown without a cluster version', undefined, [], [], undefined],
  ['unknown at the first version of a new cluster', '3.0.0', ['quorate'], [], undefined],
]

for (const [name, clusterVersion, others, files, keep] of CASES) {
  t.test(`the rollback to etcd is ${name}`, async (t) => {
    const kindOf = (id: MemberId): Other | undefined => others[Number(id) - 2]
    const members = [0, ...others].map((_, i) => ({ id: memberId(BigInt(i + 1)) }))
    const parts = {
      openedLog: { memberId: members[0]!.id },
      state: { membership: { clusterVersion, members: () => members } },
      network: {
        isEtcd: (id: MemberId) => kindOf(id) === 'etcd',
        activeSinceMs: (id: MemberId) => (kindOf(id) === 'quorate' ? 0 : undefined),
      },
    } as unknown as RollbackParts
    t.equal((await decideOnEtcdDatabase({ list: async () => [...files] }, '/member', parts))?.keep, keep)
  })
}
