// The voters and learners after an import are those of etcd's Raft, whatever its patch release has left in the records.
// The histories come from a model of etcd's server/etcdserver/api/membership/cluster.go.
//
// Runs: quick, computing
import t from 'tap'
import { EMPTY_BYTES, type MemberId, index, term } from '#src/base/index.ts'
import { confStateOf } from '#src/core/apply/index.ts'
import { type LogConfState, type LogEntry, silentLogger } from '#src/env/index.ts'
import { type MemberRecord, encodeMemberJson, messageOf, raftpb } from '#src/proto/index.ts'
import { membershipAt } from '#src/server/import/etcd-membership.ts'
import { EtcdDatabase, encodeMemberRow, encodeMetaRows, encodeV2Store, memorySource } from '#src/storage/index.ts'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { databaseOf } from '#support/server/import.ts'

const { ConfChangeAddNode, ConfChangeAddLearnerNode, ConfChangeRemoveNode, ConfChangeUpdateNode } =
  raftpb.ConfChangeType

const RELEASES = {
  '3.4': { clearsFlag: true, storesConfiguration: false, losesChanges: false, hasSnapFile: true },
  '3.5.16': { clearsFlag: true, storesConfiguration: true, losesChanges: true, hasSnapFile: true },
  '3.5.31': { clearsFlag: false, storesConfiguration: true, losesChanges: false, hasSnapFile: true },
  '3.6.11 without a .snap file': {
    clearsFlag: true,
    storesConfiguration: true,
    losesChanges: false,
    hasSnapFile: false,
  },
}
type Release = (typeof RELEASES)[keyof typeof RELEASES]

const recordOf = (id: MemberId, isLearner: boolean): MemberRecord => {
  return { id, isLearner, peerUrls: [`http://m${id}`], name: '', clientUrls: [] }
}

class EtcdModel {
  /** `isLearner` of each member: in the records that etcd judges by, in its database, and in Raft. */
  readonly records = new Map([[1n as MemberId, false]])
  readonly bucket = new Map(this.records)
  readonly raft = new Map(this.records)
  readonly updated = new Set<MemberId>()
  readonly entries: LogEntry[] = []
  readonly #release: Release

  constructor(release: Release) {
    this.#release = release
  }

  get confState(): LogConfState {
    return confStateOf({ members: () => listOf(this.raft) })
  }

  /** Logs a random change, and applies it unless etcd would reject it. */
  change(random: SeededRandom): void {
    const { records, bucket, raft } = this
    const all = [records, bucket, raft]
    const others = [...records.keys()].slice(1)
    const kind = others.length === 0 ? 'add' : random.pick(['add', 'update', 'update', 'promote', 'promote', 'remove'])
    const id = kind === 'add' ? (BigInt(this.entries.length + 2) as MemberId) : random.pick(others)
    if (kind === 'add') {
      this.#log(ConfChangeAddLearnerNode, id, encodeMemberJson(recordOf(id, true)))
      if (![...records.values()].includes(true)) for (const flags of all) flags.set(id, true)
    } else if (kind === 'update') {
      this.#log(ConfChangeUpdateNode, id, encodeMemberJson(recordOf(id, false)))
      if (this.#release.clearsFlag)
        for (const flags of this.#release.losesChanges ? [records] : [records, bucket]) flags.set(id, false)
      this.updated.add(id)
    } else if (kind === 'promote') {
      this.#log(ConfChangeAddNode, id, `{"id":${id},"peerURLs":null,"isPromote":true}`)
      if (records.get(id)!) for (const flags of this.#release.losesChanges ? [records, raft] : all) flags.set(id, false)
    } else {
      this.#log(ConfChangeRemoveNode, id, '')
      for (const flags of all) flags.delete(id)
    }
  }

  #log(type: raftpb.ConfChange['type'], nodeId: MemberId, context: string): void {
    const data = raftpb.ConfChangeCodec.encode(
      messageOf(raftpb.ConfChange, { type, nodeId, context: Buffer.from(context) }),
    )
    const at = index(this.entries.length + 2)
    this.entries.push({ type: raftpb.EntryType.EntryConfChange, term: term(1), index: at, data })
  }
}

const listOf = (flags: ReadonlyMap<MemberId, boolean>): MemberRecord[] =>
  [...flags].map(([id, isLearner]) => recordOf(id, isLearner))

for (const [name, release] of Object.entries(RELEASES)) {
  t.test(`imports the configuration of etcd ${name}`, async (t) => {
    for (const seed of seedsToRun(150)) {
      const random = seededRandom(seed)
      const etcd = new EtcdModel(release)
      for (let i = random.below(5); i > 0; i--) etcd.change(random)
      const before = etcd.entries.length
      etcd.updated.clear()
      const store = encodeV2Store({ members: listOf(etcd.records), removed: [], clusterVersion: undefined })
      const data = release.hasSnapFile ? store : EMPTY_BYTES
      const snapshot = { index: index(before + 1), term: term(1), confState: etcd.confState, data }
      for (let i = random.below(7); i > 0; i--) etcd.change(random)

      const applied = index(etcd.entries.length + 1)
      const meta = encodeMetaRows({
        consistentIndex: applied,
        ...(release.storesConfiguration && { term: term(1), confState: etcd.confState }),
      })
      const members = listOf(etcd.bucket).map(encodeMemberRow)
      const database = await EtcdDatabase.open(memorySource('db', await databaseOf({ meta, members })))
      let warnings = 0
      const options = { learnersMax: 1, logger: { ...silentLogger, warn: () => void warnings++ } }
      const found = await membershipAt(applied, { snapshot, entries: etcd.entries.slice(before) }, database, options)
      const hidden = etcd.confState.learners.filter((id) => !etcd.records.get(id) || etcd.updated.has(id))
      t.same([confStateOf(found!), warnings], [etcd.confState, hidden.length], `SEED=${seed}`)
    }
  })
}
