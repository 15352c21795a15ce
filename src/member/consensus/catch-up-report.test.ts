import t from 'tap'
import { containing } from '#support/match.ts'
import { CatchUpReport, type CatchUpReportParts } from './catch-up-report.ts'

for (const [role, subject] of Object.entries({
  follower: 'catch up with the leader: it',
  leader: 'bring members up to date: b',
})) {
  t.test(`a ${role} reports a lag and its outlook every 5 s, and its end at once`, async (t) => {
    const peer = { id: 2n, state: 'replicate', match: 0 }
    const node = { id: 1n, role, committed: 1000, applied: 1000, status: () => ({ progress: [peer] }) }
    const waits = new Map<string, string | undefined>()
    const report = new CatchUpReport({
      driver: { node },
      catchUp: { leaderCommit: 0 },
      snapshots: { outgoing: [] },
      membership: { get: () => ({ name: 'b' }) },
      network: { activeSinceMs: () => 0 },
      eventHistory: { waits: (task: string, why?: string) => waits.set(task, why) },
    } as unknown as CatchUpReportParts)
    const reportAt = (nowMs: number, reached: number): string => {
      if (role === 'leader') peer.match = reached
      else node.applied = reached
      report.tick(nowMs)
      return [...waits].flatMap(([task, why]) => (why === undefined ? [] : `${task}: ${why}`)).join('\n')
    }
    t.same([reportAt(0, 0), reportAt(4999, 100)], ['', ''])
    t.equal(reportAt(5000, 100), `${subject} is 900 entries behind`)
    t.equal(reportAt(9999, 400), `${subject} is 900 entries behind`)
    t.equal(reportAt(10_000, 400), `${subject} is 600 entries behind, about 10s left`)
    t.match(reportAt(15_000, 400), containing(`${subject} is 600 entries behind, and cannot keep up`))
    t.equal(reportAt(15_100, 1000), '')
  })
}
