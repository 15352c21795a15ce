// Random changes of the membership and the cluster version, and alarms.
import { request } from '#support/core/apply.ts'
import { type MemberId, hexId, memberId } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import type { LoadedState } from '#src/member/index.ts'
import { encodeMemberJson, etcdserverpb, membershippb, raftpb } from '#src/proto/index.ts'
import { SELF, type Entry } from './log.ts'

const { InternalRaftRequest, AlarmAction, AlarmType } = etcdserverpb
const { ConfChange, ConfChangeType } = raftpb

const NEWCOMERS = [2n, 0x20n, 0xfedcba9876543210n, 0x9000000000000000n].map(memberId)
const NAMES = ['', 'm1', 'm<2>', 'm3 & more']

export class ClusterRequests {
  readonly #random: SeededRandom
  readonly #peerUrls: readonly string[]
  readonly #versions: readonly string[]
  readonly #speaksV2: boolean

  /** `peerUrls` are unused addresses for members that are added. `versions` are the cluster's versions. */
  constructor(random: SeededRandom, peerUrls: readonly string[], versions: readonly string[], speaksV2: boolean) {
    this.#random = random
    this.#peerUrls = peerUrls
    this.#versions = versions
    this.#speaksV2 = speaksV2
  }

  /** The version that a cluster of this release decides on. */
  first(): Entry {
    return this.#setVersion(this.#versions.at(-1)!)
  }

  next(state: LoadedState): Entry {
    const random = this.#random
    return random.weighted<() => Entry>([
      [50, () => this.#change(state)],
      [15, () => this.#attributes(state)],
      [10, () => this.#setVersion(random.chance(70) ? this.#versions.at(-1)! : random.pick(this.#versions))],
      [10, () => this.#downgrade()],
      [10, () => this.alarm(state)],
      [this.#speaksV2 ? 10 : 0, () => this.#v2(state)],
    ])()
  }

  /** Ends an alarm more often than it begins one: most requests are refused meanwhile. */
  alarm({ alarms }: LoadedState): Entry {
    const random = this.#random
    const [active] = alarms.list()
    if (active !== undefined && random.chance(80)) return request.alarm({ ...active, action: AlarmAction.DEACTIVATE })
    return request.alarm({
      // Any other value ends etcd when the cluster goes down to an earlier version.
      action: random.below(3),
      memberId: random.pick([SELF, ...NEWCOMERS]),
      alarm: random.pick([AlarmType.NONE, AlarmType.NOSPACE, AlarmType.NOSPACE, AlarmType.CORRUPT]),
    })
  }

  #change({ membership }: LoadedState): Entry {
    const random = this.#random
    const change = new ConfChange()
    const id = (change.nodeId = random.pick(NEWCOMERS))
    const peerUrls = Array.from({ length: random.pick([1, 1, 1, 2]) }, () => random.pick(this.#peerUrls))
    const member = (isLearner: boolean): string =>
      encodeMemberJson({ id: change.nodeId, peerUrls, isLearner, name: '', clientUrls: [] })
    random.weighted<() => void>([
      [
        20,
        () => void ((change.type = ConfChangeType.ConfChangeAddNode), (change.context = Buffer.from(member(false)))),
      ],
      [
        25,
        () => {
          change.type = ConfChangeType.ConfChangeAddLearnerNode
          change.context = Buffer.from(member(true))
        },
      ],
      [
        25,
        () => {
          change.type = ConfChangeType.ConfChangeAddNode
          change.context = Buffer.from(`{"id":${id},"peerURLs":null,"isPromote":true}`)
        },
      ],
      [
        20,
        () => {
          change.type = ConfChangeType.ConfChangeUpdateNode
          if (random.chance(20)) change.nodeId = SELF
          change.context = Buffer.from(member(membership.get(change.nodeId)?.isLearner === true))
        },
      ],
      [10, () => void (change.type = ConfChangeType.ConfChangeRemoveNode)],
    ])()
    return change
  }

  #attributes({ membership }: LoadedState): Entry {
    const set = new membershippb.ClusterMemberAttrSetRequest()
    set.memberId = this.#known(membership)
    set.memberAttributes = new membershippb.Attributes()
    set.memberAttributes.name = this.#random.pick(NAMES)
    set.memberAttributes.clientUrls = this.#clientUrls()
    return Object.assign(new InternalRaftRequest(), { clusterMemberAttrSet: set })
  }

  #setVersion(version: string): Entry {
    const set = new membershippb.ClusterVersionSetRequest()
    set.ver = version
    return Object.assign(new InternalRaftRequest(), { clusterVersionSet: set })
  }

  #downgrade(): Entry {
    const set = new membershippb.DowngradeInfoSetRequest()
    set.enabled = this.#random.chance(30)
    // etcd 3.5 ends when the cluster goes down to a version that is not its own.
    if (set.enabled) set.ver = this.#speaksV2 ? this.#versions.at(-1)! : this.#random.pick(this.#versions)
    return Object.assign(new InternalRaftRequest(), { downgradeInfoSet: set })
  }

  /** The two requests by which etcd 3.5 describes the cluster. */
  #v2({ membership }: LoadedState): Entry {
    const random = this.#random
    const put = new etcdserverpb.Request()
    put.id = random.uint64()
    put.method = 'PUT'
    put.path = '/0/version'
    put.val = random.pick(this.#versions)
    if (random.chance(50)) return put
    put.path = `/0/members/${hexId(this.#known(membership))}/attributes`
    put.val = JSON.stringify({ name: random.pick(NAMES), clientURLs: this.#clientUrls() })
    return put
  }

  #clientUrls(): string[] {
    return Array.from({ length: this.#random.below(3) }, (_, i) => `http://client-${i}:2379`)
  }

  /** etcd ends at attributes of a member that it has never heard of. */
  #known(membership: LoadedState['membership']): MemberId {
    return this.#random.pick([...membership.members().map(({ id }) => id), ...membership.removedIds()])
  }
}
