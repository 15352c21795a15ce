// Random logs. What comes next depends on the state so far, so that most requests have an effect.
import { account } from '#support/core/apply.ts'
import type { SeededRandom } from '#support/base.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import type { ReferenceVersion } from '../../support/reference-etcd.ts'
import { AuthRequests } from './auth.ts'
import { ClusterRequests } from './cluster.ts'
import { KeyspaceRequests } from './keyspace.ts'
import { isLeftOut } from './left-out.ts'
import { NEW_TERM, type Entry } from './log.ts'
import type { Subject } from './subject.ts'

/** Cluster versions that each release can follow. */
const CLUSTER_VERSIONS = ['3.4.0', '3.5.0', '3.6.0', '3.7.0']

export interface LogOptions {
  readonly version: ReferenceVersion
  readonly count: number
  readonly peerUrls: readonly string[]
}

/** Extends the log of `subject` by `count` entries, which it applies. */
export const generate = async (random: SeededRandom, subject: Subject, options: LogOptions): Promise<Entry[]> => {
  const { version, count, peerUrls } = options
  const keyspace = new KeyspaceRequests(random.fork())
  const authRequests = new AuthRequests(random.fork(), keyspace)
  const versions = CLUSTER_VERSIONS.filter((cluster) => cluster <= `${version}.0`)
  const cluster = new ClusterRequests(random.fork(), peerUrls, versions, version !== '3.7')
  // Half of the logs have no authentication: requests of users without permissions change little.
  const hasAuth = random.chance(50)
  const entries: Entry[] = []
  const add = async (entry: Entry): Promise<void> => {
    if (isLeftOut(entry, subject, version)) return
    entries.push(entry)
    await subject.apply(entry)
  }
  const sign = (request: etcdserverpb.InternalRaftRequest): Entry => authRequests.sign(request, subject.state)
  const signed = (entry: Entry): Entry =>
    entry instanceof etcdserverpb.InternalRaftRequest && entry.alarm !== undefined ? sign(entry) : entry
  await add(cluster.first())
  if (hasAuth) for (const request of [...authRequests.first(), account.enable()]) await add(request)
  while (entries.length < count) {
    const make = random.weighted<() => Entry>([
      [400, () => sign(keyspace.next(subject.state))],
      [hasAuth ? 75 : 0, () => sign(authRequests.next())],
      [20, () => signed(cluster.next(subject.state))],
      [subject.state.alarms.list().length > 0 ? 100 : 0, () => signed(cluster.alarm(subject.state))],
      [1, () => NEW_TERM],
    ])
    await add(make())
  }
  return entries
}
