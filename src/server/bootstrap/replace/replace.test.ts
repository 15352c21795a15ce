import t from 'tap'
import { matches, rejects } from '#support/match.ts'
import type { ClusterId, MemberId } from '../../../base/index.ts'
import { type Clock, Code, PeerUnavailable } from '../../../env/index.ts'
import { queryStatus } from '../../../member/index.ts'
import { encodeMemberJson, errors, quoratepeer } from '../../../proto/index.ts'
import type { PeerHttpGet } from '../existing-cluster.ts'
import { decodeReplacementRecord, encodeReplacementRecord } from '../replacement-record.ts'
import { type AskPeer, NotReplaced, isRemoved, isReplaced, newReplacementRecord, replaceMember } from './replace.ts'

const MEMBERS = [1n, 2n, 3n].map((id) => ({
  id: id as MemberId,
  name: `m${id}`,
  peerUrls: [`http://m${id}:2380`],
  isLearner: false,
}))
const RECORD = newReplacementRecord('damaged', 3n as MemberId, 9n as ClusterId, MEMBERS, 1_000)

/** Clock whose timers fire at once. */
const clockOf = (): Pick<Clock, 'monotonicMs' | 'after'> => {
  let nowMs = 0
  return {
    monotonicMs: () => nowMs,
    after: (delayMs, callback) => {
      nowMs += delayMs
      setImmediate(callback)
      return { cancel: () => undefined }
    },
  }
}

type Answer = undefined | (typeof errors)[keyof typeof errors] | Error

/** `responses` by member, in order; the last one is repeated. */
const ask = (responses: Record<string, Answer[]>): Promise<void> => {
  const askPeer: AskPeer = async (_as, { id }, method, request) => {
    t.equal(method.name, 'ReplaceMember')
    matches(t, request, { oldId: 3n, newId: RECORD.newId, peerUrls: ['http://m3:2380'] })
    const left = responses[String(id)]!
    const outcome = left.length > 1 ? left.shift() : left[0]
    if (outcome instanceof Error) throw outcome
    const response = new quoratepeer.ReplaceMemberResponse()
    response.status = queryStatus(outcome, errors.memberNotFound)
    return response as never
  }
  return replaceMember(RECORD, { clock: clockOf() as Clock, ask: askPeer }, 5000)
}

const ofEtcd = new PeerUnavailable('unknown method', {
  cause: Object.assign(new Error(), { code: Code.unimplemented }),
})
const denied = (message: string): PeerUnavailable =>
  new PeerUnavailable(message, { cause: Object.assign(new Error(), { code: Code.permissionDenied }) })
const silent = new PeerUnavailable('no answer in time')

t.test('asks all members until the leader has responded', async (t) => {
  await t.resolves(ask({ 1: [errors.notLeader], 2: [silent, errors.unhealthy, undefined] }))
  await t.resolves(ask({ 1: [ofEtcd], 2: [undefined] }), 'in the middle of an upgrade')
})

t.test('gives up with the reason', async (t) => {
  await rejects(
    t,
    ask({ 1: [ofEtcd], 2: [ofEtcd] }),
    new NotReplaced('the other members run etcd, which replaces nobody by itself'),
  )
  await rejects(
    t,
    ask({ 1: [errors.notLeader], 2: [silent] }),
    new NotReplaced('the others have no leader that could do it'),
  )
  await rejects(t, ask({ 1: [errors.unhealthy], 2: [silent] }), new NotReplaced(errors.unhealthy.message))
  await rejects(t, ask({ 1: [errors.peerUrlsExist], 2: [undefined] }), new NotReplaced(errors.peerUrlsExist.message))
})

t.test('a member asks whether it was removed until a member responds in time', async (t) => {
  const removed = denied('the member has been permanently removed from the cluster')
  const refused = Object.assign(new Error(), { code: 'ECONNREFUSED' })
  /** `pages` and `responses` in order; the last one is repeated. */
  const ask = async (pages: (Error | undefined)[], responses: (Error | undefined)[]): Promise<boolean> => {
    const next = <T>(list: T[]): T => (list.length > 1 ? list.shift()! : list[0]!)
    const members = MEMBERS.map((member) => encodeMemberJson({ ...member, name: '', clientUrls: [] }))
    const place = { id: 3n as MemberId, clusterId: 9n as ClusterId, urls: ['http://m1:2380'] }
    const config = { advertisePeerUrls: [], initialCluster: new Map() }
    return isRemoved(place, config, {
      clock: clockOf() as Clock,
      httpGet: async () => {
        const failure = next(pages)
        if (failure !== undefined) throw failure
        return { status: 200, headers: { 'x-etcd-cluster-id': '9' }, body: `[${members.join()}]` }
      },
      ask: async () => {
        const failure = next(responses)
        if (failure !== undefined) throw failure
        return new quoratepeer.VersionResponse() as never
      },
    })
  }
  t.equal(await ask([new Error('i/o timeout'), undefined], [silent, silent, undefined, removed]), true)
  t.equal(await ask([undefined], [silent, undefined]), false)
  t.equal(await ask([undefined], [ofEtcd]), false)
  t.equal(await ask([refused, undefined], [removed]), false, 'nobody is there')
  t.equal(await ask([undefined], [silent]), false, 'it starts after a while')
  t.equal(await ask([undefined], [denied('Received HTTP status code 403')]), false, 'a proxy refuses')
})

t.test('another cluster at the address of a member neither reports nor hides a removal', async (t) => {
  /** Another cluster responds at m1; the own one at m2, with these members, or nobody. */
  const fetchOf =
    (own: readonly (typeof MEMBERS)[number][] | undefined): PeerHttpGet =>
    async (url) => {
      const [id, members] = url === 'http://m1:2380' ? ['bad', MEMBERS.slice(0, 1)] : ['9', own]
      if (members === undefined) throw Object.assign(new Error(), { code: 'ECONNREFUSED' })
      const body = members.map((member) => encodeMemberJson({ ...member, name: '', clientUrls: [] })).join()
      return { status: 200, headers: { 'x-etcd-cluster-id': id }, body: `[${body}]` }
    }
  t.equal(await isReplaced(RECORD, fetchOf(undefined)), false)
  t.equal(await isReplaced(RECORD, fetchOf(MEMBERS)), false)
  t.equal(await isReplaced(RECORD, fetchOf(MEMBERS.slice(0, 2))), true)
  const own = { id: RECORD.oldId, clusterId: RECORD.clusterId, urls: ['http://m1:2380', 'http://m2:2380'] }
  const config = { advertisePeerUrls: [], initialCluster: new Map() }
  const parts = {
    clock: clockOf() as Clock,
    ask: () => Promise.reject(denied('the member has been permanently removed from the cluster')),
  }
  t.equal(await isRemoved(own, config, { ...parts, httpGet: fetchOf(MEMBERS.slice(0, 2)) }), true)
  t.equal(await isRemoved(own, config, { ...parts, httpGet: fetchOf(undefined) }), false)
})

t.test('reads records as they were written and rejects everything else', async (t) => {
  const text = encodeReplacementRecord(RECORD)
  t.same(decodeReplacementRecord(text), RECORD)
  for (let length = 0; length < text.length; length++)
    t.equal(decodeReplacementRecord(text.slice(0, length)), undefined)
  for (const name of Object.keys(RECORD)) {
    for (const value of [null, 7.5, '', {}, [7]]) {
      const changed = decodeReplacementRecord(JSON.stringify({ ...(JSON.parse(text) as object), [name]: value }))
      t.equal(changed, undefined, `${name}: ${JSON.stringify(value)}`)
    }
  }
})
