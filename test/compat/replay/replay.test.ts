// Replays random logs on real etcd 3.5, 3.6 and 3.7 and on quorate: the same log must lead to the same state.
//
//   REQUESTS=20000 SEED=1           number of requests over all logs, and the first log's seed
//   LENGTH=1000                     requests of one log
//   VERSIONS=3.5,3.6,3.7            releases of etcd
//   SHRINK_SECONDS=60               time limit for shrinking a log with a difference
import t from 'tap'
import { runSeed, seededRandom } from '#support/base.ts'
import { freePort } from '../../support/ports.ts'
import { missingReference, type ReferenceVersion } from '../../support/reference-etcd.ts'
import { firstFailing, shrink } from '../../support/shrink.ts'
import { replayOnEtcd, urlOf } from './etcd.ts'
import { generate } from './generator.ts'
import { isLeftOut } from './left-out.ts'
import { publication, showEntry, type Entry } from './log.ts'
import { differenceOf, ENDED, type State } from './state.ts'
import { Subject } from './subject.ts'

const requests = Number(process.env.REQUESTS ?? 20_000)
const firstSeed = runSeed()
const length = Number(process.env.LENGTH ?? 1000)
const versions = (process.env.VERSIONS ?? '3.5,3.6,3.7').split(',') as ReferenceVersion[]
const shrinkMs = Number(process.env.SHRINK_SECONDS ?? 60) * 1000
/** Number of unused addresses for members that logs add. */
const NEWCOMERS = 3

t.setTimeout(0)

const [client, peer, ...newcomers] = await Promise.all(Array.from({ length: 2 + NEWCOMERS }, freePort))
const ports = { client: client!, peer: peer! }
const peerUrls = [peer!, ...newcomers].map(urlOf)

/**
 * Revisions for HashKV: after the newest compaction, in the middle, and now. At a compaction, it depends on whether the
 * one before was over.
 */
const hashPoints = ({ state: { store } }: Subject): number[] => {
  const [first, last] = [Math.max(store.compactRevision, 0) + 1, store.revision]
  return first > last ? [] : [...new Set([first, (first + last) >> 1, last])]
}

interface Difference {
  readonly lines: readonly string[]
  /** Whether one of the two programs failed on the log, as opposed to producing a wrong row. */
  readonly isEnd: boolean
}

const compare = async (subject: Subject, version: ReferenceVersion): Promise<Difference | undefined> => {
  await subject.apply(publication())
  const points = hashPoints(subject)
  const expected: State = await replayOnEtcd(version, subject.log, points, ports)
  const found = await subject.read(points)
  const lines = differenceOf(expected, found)
  return lines && { lines, isEnd: expected.has(ENDED) || found.has(ENDED) }
}

/** Returns the difference after these entries; undefined also for a log that must not be. */
const replay = async (entries: readonly Entry[], version: ReferenceVersion): Promise<Difference | undefined> => {
  const subject = await Subject.open(peerUrls[0]!)
  for (const entry of entries) {
    if (isLeftOut(entry, subject, version)) return undefined
    await subject.apply(entry)
  }
  return compare(subject, version)
}

/** Drops what follows the difference, then one kind of requests after the other, then halves and so on. */
const shorten = async (
  entries: readonly Entry[],
  differs: (entries: readonly Entry[]) => Promise<boolean>,
  deadline: number,
): Promise<readonly Entry[]> => {
  let short = await firstFailing(entries, differs)
  for (const kind of new Set(short.map(kindOf))) {
    const others = short.filter((entry) => kindOf(entry) !== kind)
    if (performance.now() < deadline && (await differs(others))) short = others
  }
  return shrink(short, differs, deadline)
}

const kindOf = (entry: Entry): string => showEntry(entry).split(' ', 1)[0]!

for (const version of versions) {
  const skip = missingReference(version)
  const count = Math.ceil(requests / length / versions.length)
  t.test(`${count} logs of ${length} requests lead to the state of etcd ${version}`, { skip }, async (t) => {
    for (let seed = firstSeed; seed < firstSeed + count; seed++) {
      const subject = await Subject.open(peerUrls[0]!)
      const entries = await generate(seededRandom(seed), subject, { version, count: length, peerUrls })
      const found = await compare(subject, version)
      if (found === undefined) continue
      t.fail(`another state (again: VERSIONS=${version} SEED=${seed} REQUESTS=${length} LENGTH=${length})`)
      for (const line of found.lines) t.comment(line)
      const differs = async (list: readonly Entry[]): Promise<boolean> =>
        (await replay(list, version))?.isEnd === found.isEnd
      const short = await shorten(entries, differs, performance.now() + shrinkMs)
      t.comment(`the same after ${short.length} requests:`)
      for (const entry of short) t.comment(`  ${showEntry(entry)}`)
      t.comment(`etcd ${version}, then quorate:`)
      for (const line of ((await replay(short, version)) ?? found).lines) t.comment(line)
      return
    }
    t.pass('no difference')
  })
}
