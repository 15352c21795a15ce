import assert from 'node:assert/strict'
import t from 'tap'
import { forSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import {
  EMPTY_BYTES,
  type HistoryName,
  NO_MEMBER,
  clusterId,
  index,
  isDated,
  memberId,
  originText,
  parseHistoryName,
  parseUnnamedIndex,
  term,
} from '../../base/index.ts'
import { type LogEntry, type RecoveredLog, silentLogger } from '../../env/index.ts'
import { etcdserverpb, messageOf, raftpb } from '../../proto/index.ts'
import { clusterVersionRequest, publishRequest } from '../requests.ts'
import { History, type HistoryStorage } from './history.ts'

const [FIRST, LATER] = ['1800000000-0123456789abcdef', '1800000001-fedcba9876543210'] as const
const encode = (request: etcdserverpb.InternalRaftRequest) => etcdserverpb.InternalRaftRequestCodec.encode(request)
const publish = (offer: string, id = 1n): Uint8Array =>
  encode(Object.assign(publishRequest(memberId(1n), 'm1', ['http://m1:2379'], offer), { id }))

/** Returns a bootstrap entry, a leader's first entry, the cluster version, and then `data`. */
const logOf = (...data: Uint8Array[]): LogEntry[] =>
  [Buffer.from([8, 0]), EMPTY_BYTES, encode(clusterVersionRequest('3.7.0')), ...data].map((data, i) => ({
    type: i === 0 ? raftpb.EntryType.EntryConfChange : raftpb.EntryType.EntryNormal,
    term: term(i === 0 ? 1 : 2),
    index: index(i + 1),
    data,
  }))

function open(log: readonly LogEntry[], commit: number, first = 0, storage?: HistoryStorage, wallMs = 5000): History {
  const recovered = {
    memberId: memberId(1n),
    clusterId: clusterId(1n),
    hardState: { term: term(2), vote: NO_MEMBER, commit: index(commit) },
    snapshot: log[first - 1],
    entries: log.slice(first),
  } as RecoveredLog
  const [clock, random] = [{ wallMs: () => wallMs }, seededRandom(1)]
  return new History({ recovered, applied: index(first), storage, clock, random, logger: silentLogger })
}

t.test('the first committed attributes name the history, wherever a member restarts', async (t) => {
  const log = logOf(publish(FIRST), publish(LATER))
  for (let commit = 1; commit <= log.length; commit++) {
    const history = open(log, commit)
    t.equal(history.name, commit >= 4 ? FIRST : undefined)
    for (const entry of log.slice(commit)) history.onCommitted([entry])
    t.same([history.name, history.offer()], [FIRST, ''])
  }
  t.equal(open(log, 5, 1).name, FIRST, 'a restored log begins with a snapshot of the bootstrap')
})

t.test('a name never comes from a later entry', async (t) => {
  const log = logOf(publish(FIRST), publish(LATER))
  const cut = open(log, 5, 4)
  const installed = open(log.slice(0, 1), 1)
  installed.onInstalled()
  for (const history of [cut, installed]) {
    history.onCommitted(log.slice(4))
    t.same([history.name, history.offer()], [undefined, ''])
    history.adopt(FIRST)
    history.adopt(LATER)
    t.equal(history.name, FIRST)
  }
})

t.test('an entry that offers no name is named by its digest, also a v2 request', async (t) => {
  const v2 = (id: bigint) => etcdserverpb.RequestCodec.encode(messageOf(etcdserverpb.Request, { id, method: 'PUT' }))
  const entries = [publish('', 1n), publish('', 2n), publish('../x'), v2(1n), v2(2n)]
  const names = entries.map((data) => open(logOf(data, publish(LATER)), 5).name!)
  t.equal(new Set(names).size, entries.length)
  t.ok(names.every((name) => parseHistoryName(name) === name && !isDated(name)))
})

t.test('offers differ although the clock stands at 0', async (t) => {
  const history = open(logOf(), 1, 0, undefined, 0)
  const offers = [history.offer(), history.offer()]
  t.not(offers[0], offers[1])
  t.ok(offers.every((offer) => isDated(parseHistoryName(offer))))
})

t.test('entries wait for the name to be stored, and a failure to store it is no failure of the member', async (t) => {
  const saved: HistoryName[] = []
  const save = async (name: HistoryName): Promise<void> => {
    saved.push(name)
    throw new Error('ENOSPC')
  }
  const history = open(logOf(), 1, 0, { name: undefined, save })
  history.onCommitted(logOf(publish(FIRST)))
  t.type(history.saving, Promise)
  await history.saving
  t.same([saved, history.saving, history.name], [[FIRST], undefined, FIRST])
})

t.test('any text of a peer is a claim or none, and can be described', async (t) => {
  t.equal(originText('empty', FIRST), 'began empty on 2027-01-15T08:00:00Z (history 0123456789abcdef)')
  t.equal(originText('empty', 'unnamed-7'), 'began empty under etcd or an earlier release')
  t.equal(originText('empty', 'unnamed-0'), 'began empty')
  await forSeeds(seedsToRun(200), async (random) => {
    const valid = random.pick([FIRST, '99999999999-0000000000000000', '0-0123456789abcdef', 'unnamed-12'])
    const at = random.below(valid.length + 1)
    const text = valid.slice(0, at) + random.pick([...'/.-x \n+']) + valid.slice(at)
    assert.notEqual(parseHistoryName(valid) ?? parseUnnamedIndex(valid), undefined)
    assert.equal(parseHistoryName(text) ?? parseUnnamedIndex(text), undefined)
    assert.equal(originText('empty', text), 'began empty')
    assert.match(originText('empty', valid), /^began empty \w/)
  })
})
