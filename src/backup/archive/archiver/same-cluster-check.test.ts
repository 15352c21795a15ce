import t from 'tap'
import { putEvent, ScriptedMember } from '#support/backup/archive/member.ts'
import { HandClock } from '#support/env.ts'
import { RevisionJoiner } from '../revisions.ts'
import { SameClusterCheck } from './same-cluster-check.ts'
import { readClusterRevision, watchAll } from './session.ts'

const [A, B, NEXT] = [putEvent('a', 5), putEvent('b', 5), putEvent('c', 6)]

/** The archive ends with revision 5, which has the events A and B. */
const scene = () => {
  const [clock, stopping, member] = [new HandClock(), new AbortController(), new ScriptedMember()]
  const position = { timeline: 't', cluster: 'c', revisions: new RevisionJoiner(4) }
  position.revisions.take([A, B], false)
  member.revision = 5
  const clusterCheck = new SameClusterCheck(clock, stopping.signal)
  const admit = () => clusterCheck.admit(member.endpoint(false), position)
  const verdict = (): Promise<string> => admit().then(() => 'admitted', String)
  return { clock, stopping, member, position, clusterCheck, admit, verdict }
}

t.test('admits a learned address that repeats the newest revision, however it is divided', async (t) => {
  for (const responses of [
    [{ events: [A, B] }],
    [{ events: [A, B, NEXT] }],
    [{ events: [A], fragment: true }, { events: [B] }],
    [{}, { events: [A, B, NEXT], fragment: true }],
  ]) {
    const { member, verdict } = scene()
    member.send(...responses)
    t.same([await verdict(), member.watches], ['admitted', 0])
  }
})

t.test('refuses any other history, and names the cause and the remedy', async (t) => {
  const rows: [string, (parts: ReturnType<typeof scene>) => unknown][] = [
    ['its cluster ID is d', ({ member }) => (member.clusterId = 0xdn)],
    ['it is at revision 4', ({ member }) => (member.revision = 4)],
    ['its revision 5 is not', ({ member }) => member.send({ events: [A] })],
    ['its revision 5 is not', ({ member }) => member.send({ events: [A, B], fragment: true }, { events: [A] })],
    ['it has compacted revision 5', ({ member }) => member.send({ canceled: true, compactRevision: 6 })],
    ['it has compacted revision 5', ({ member }) => member.send({ events: [NEXT] })],
    ['the archive has no change', ({ position }) => (position.revisions = new RevisionJoiner(1))],
  ]
  for (const [cause, prepare] of rows) {
    const parts = scene()
    prepare(parts)
    t.match(await parts.verdict(), new RegExp(`^Unproven: http://a:1, .*: ${cause}.*--endpoints`))
  }
})

t.test('waits while bytes arrive, but not for a silent watch or after the stop', async (t) => {
  const { clock, stopping, member, verdict } = scene()
  const silent = verdict()
  await clock.advance(10_000)
  member.send({ events: [A], fragment: true })
  await clock.advance(10_000)
  t.equal(member.watches, 1)
  await clock.advance(6_000)
  t.match(await silent, /does not send it/)
  const mute = verdict()
  await clock.advance(1)
  await clock.advance(16_000)
  t.match(await mute, /does not send it/)
  const stopped = verdict()
  await clock.advance(1)
  stopping.abort()
  t.match(await stopped, /^Unproven/)
})

t.test('a given address needs no proof', async (t) => {
  const { member, clusterCheck } = scene()
  await clusterCheck.admit(member.endpoint(true), undefined)
  t.same(member.calls, [])
})

t.test('a proof holds for one connection and one history', async (t) => {
  const { stopping, member, clusterCheck, admit, verdict } = scene()
  const watch = () => watchAll(proven, 5, stopping.signal, () => undefined)[Symbol.asyncIterator]()
  member.send({ events: [A, B] })
  const [proven, first] = [await admit(), member.connection]
  member.revision = 0
  t.equal(await verdict(), 'admitted')
  const earlier = watch()
  await earlier.next()
  member.connection = {}
  member.send({})
  await t.resolves(earlier.next(), 'an open stream continues')
  await t.rejects(readClusterRevision(proven, stopping.signal), /was replaced/)
  await t.rejects(watch().next(), /was replaced/)
  t.match(await verdict(), /^Unproven/)
  t.match(await verdict(), /^Unproven/)
  member.connection = first
  clusterCheck.restart()
  t.match(await verdict(), /^Unproven/)
})
