import t from 'tap'
import type { ClusterId, MemberId } from '../../../base/index.ts'
import { type ServerConfig, parseListenUrl } from '../../config/index.ts'
import { Code, PeerUnavailable, type Status } from '../../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { queryStatus } from '../../../member/index.ts'
import { type MemberRecord, encodeMemberJson, errors, etcdserverpb, quoratepeer } from '../../../proto/index.ts'
import type { PeerHttpGet } from '../existing-cluster.ts'
import { make } from '#support/server.ts'
import { type JoinParts, joinCluster } from './join.ts'
import { type ReplacementRecord, decodeReplacementRecord, encodeReplacementRecord } from '../replacement-record.ts'
import type { AskPeer } from './replace.ts'

const urlOf = (id: bigint): string => `http://m${id}:2380`
const record = (id: bigint): MemberRecord => ({
  id: id as MemberId,
  peerUrls: [urlOf(id)],
  isLearner: false,
  name: `m${id}`,
  clientUrls: [],
})
const EXISTING = { clusterId: 9n as ClusterId, members: [record(1n), record(2n), record(3n)] }
const urls = (text: string) => {
  const url = parseListenUrl(text)
  return url.ok ? [url.value] : []
}
const CONFIG = {
  name: 'm3',
  advertisePeerUrls: urls(urlOf(3n)),
  initialCluster: new Map(),
  initialClusterToken: 'prod',
  requestTimeoutMs: 1000,
  flags: { 'max-learners': 1 },
} as unknown as ServerConfig

type Answer = 'ok' | Status | PeerUnavailable

const refusedWith = (code: number): PeerUnavailable =>
  new PeerUnavailable('the member has been permanently removed from the cluster', {
    cause: Object.assign(new Error(), { code }),
  })
const silent = new PeerUnavailable('no answer in time')

/** `outcomes` by member, in order; the last one is repeated. `members`: those that the cluster lists later on. */
const setup = (outcomes: Record<string, Answer[]>, members: readonly MemberRecord[] = EXISTING.members) => {
  const records: ReplacementRecord[] = []
  const asked: { readonly by: bigint; readonly to: bigint; readonly durable: bigint | undefined }[] = []
  const waits: (string | undefined)[] = []
  const ask: AskPeer = async (as, { id }, _method, request) => {
    matches(t, request, {
      id: as.memberId,
      name: 'm3',
      peerUrls: [urlOf(3n)],
      isRunning: false,
      token: 'prod',
    })
    asked.push({ by: as.memberId, to: id, durable: records.at(-1)?.newId })
    const left = outcomes[String(id)] ?? [silent]
    const outcome = left.length > 1 ? left.shift()! : left[0]!
    if (outcome instanceof Error) throw outcome
    const response = new quoratepeer.JoinMemberResponse()
    response.status = queryStatus(outcome === 'ok' ? undefined : outcome, errors.memberNotFound)
    response.members = [...members, { ...record(3n), id: as.memberId }].map(({ id, peerUrls }) =>
      make(etcdserverpb.Member, { id, peerUrls: [...peerUrls] }),
    )
    return response as never
  }
  const httpGet: PeerHttpGet = async () => ({
    status: 200,
    headers: { 'x-etcd-cluster-id': '9' },
    body: `[${members.map((member) => encodeMemberJson(member)).join()}]`,
  })
  let random = 0n
  const parts: JoinParts = {
    fs: undefined as never,
    clock: new HandClock({ turns: 'process', isQuick: true }),
    random: { uint64: () => ++random },
    httpGet,
    ask,
    eventHistory: { did: () => undefined, waits: (_task, why) => void (why !== waits.at(-1) && waits.push(why)) },
    write: async (record) => void records.push(record),
  }
  const join = (last?: ReplacementRecord): Promise<void> => joinCluster(EXISTING, last, CONFIG, parts)
  return { join, records, asked, waits }
}

t.test('requests to join under a durable id until the leader accepts', async (t) => {
  const busy: Status = { code: Code.failedPrecondition, message: 'm4 must be promoted first' }
  const { join, records, asked, waits } = setup({ 1: [errors.notLeader], 2: [errors.notLeader, busy, 'ok'] })
  await join()
  t.same(
    records.map(({ stage }) => stage),
    ['replacing', 'joining'],
  )
  t.same(new Set(asked.map(({ by }) => by)).size, 1)
  t.ok(asked.every(({ by, durable }) => by === durable))
  t.notOk(
    asked.some(({ to }) => to === 3n),
    'the old self is not asked',
  )
  t.same(
    records[1]!.others.map(({ id }) => id),
    [1n, 2n],
  )
  t.same(waits, ['the cluster has no leader', busy.message, undefined])
  t.same(decodeReplacementRecord(encodeReplacementRecord(records[1]!)), records[1])
})

t.test('an interrupted join continues under its id; another lost disk needs another id', async (t) => {
  const { join, records } = setup({ 1: ['ok'] })
  await join()
  await join(records[0])
  t.equal(records.at(-1)!.newId, records[0]!.newId)
  await join()
  t.not(records.at(-1)!.newId, records[0]!.newId)
})

t.test('takes a new id when the old one was removed', async (t) => {
  for (const removed of [errors.memberNotFound, refusedWith(Code.permissionDenied)]) {
    const { join, records } = setup({ 1: [removed, 'ok'] })
    await join()
    t.same(
      records.map(({ stage }) => stage),
      ['replacing', 'replacing', 'joining'],
    )
    t.not(records[1]!.newId, records[0]!.newId)
    t.equal(records[2]!.newId, records[1]!.newId)
  }
})

t.test('waits while an etcd member leads, and names it', async (t) => {
  const old = refusedWith(Code.unimplemented)
  const { join, waits } = setup({ 1: [errors.notLeader], 2: [old, old, 'ok'] })
  await join()
  t.same(waits, ['the leader may run etcd, which adds nobody by itself: 2', undefined])
})

t.test('finds members that came later', async (t) => {
  const { join, records } = setup({ 1: [silent], 7: ['ok'] }, [record(7n)])
  await join()
  t.same(records.at(-1)!.others, [{ id: 7n, urls: [urlOf(7n)] }])
})

t.test('gives up a cluster whose members no longer respond', async (t) => {
  const { join, records, waits } = setup({})
  await join()
  t.same(
    records.map(({ stage }) => stage),
    ['replacing'],
  )
  t.same(waits, ['no member of the cluster answers', undefined])
})
