import t from 'tap'
import { hexId } from '../../base/index.ts'
import { type ServerConfig, loadConfig } from '../config/index.ts'
import { initialMembers } from '../../member/index.ts'
import { computeClusterId } from '../../proto/index.ts'
import type { PeerHttpGet } from './existing-cluster.ts'
import { retryingLookup, planJoin, planNewCluster, planRestart } from './new-member.ts'
import { recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'

const configOf = (...flags: string[]): ServerConfig => {
  const outcome = loadConfig(flags, {}, () => new Uint8Array())
  if (outcome.kind !== 'run') throw new Error('the flags are good')
  return outcome.config
}

/** Serves endpoints of other members by address; all other requests fail. */
const pagesOf =
  (pages: Readonly<Record<string, { readonly body: string; readonly clusterId?: string }>>): PeerHttpGet =>
  (url, path) => {
    const page = pages[url + path]
    if (page === undefined) return Promise.reject(new Error('connection refused'))
    const headers = page.clusterId === undefined ? {} : { 'x-etcd-cluster-id': page.clusterId }
    return Promise.resolve({ status: 200, headers, body: page.body })
  }

const world = (
  lookup: (hostname: string) => Promise<string> = () => Promise.reject(new Error('not asked')),
  httpGet: PeerHttpGet = pagesOf({}),
) => {
  const clock = new HandClock()
  const { logger, lines } = recordingLogger()
  return { clock, lines, parts: { clock, logger, lookup, httpGet } }
}

const TWO = ['--name=a', '--initial-cluster=a=http://a:1,b=http://b:1', '--initial-advertise-peer-urls=http://a:1']

t.test('flags are checked only for the starts that they concern', async (t) => {
  const cases: [string[], 'new' | 'restart', string | undefined][] = [
    [[], 'new', undefined],
    [[], 'restart', undefined],
    [TWO, 'new', undefined],
    [TWO, 'restart', undefined],
    [
      ['--initial-cluster-state=existing'],
      'new',
      'cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs',
    ],
    [['--initial-cluster-state=existing'], 'restart', undefined],
    [['--discovery-srv-name=x'], 'new', `couldn't find local name "default" in the initial cluster configuration`],
    [
      ['--initial-cluster-state=existing', '--discovery-endpoints=a:1', '--discovery-token=t'],
      'new',
      'discovery URL should not be set when joining existing initial cluster',
    ],
    [['--force-new-cluster'], 'new', undefined],
    [['--force-new-cluster'], 'restart', undefined],
    [
      ['--name=x', '--initial-cluster=y=http://a:1'],
      'new',
      `couldn't find local name "x" in the initial cluster configuration`,
    ],
    [['--name=x', '--initial-cluster=y=http://a:1'], 'restart', undefined],
    [
      ['--initial-cluster=default=http://127.0.0.1:2', '--initial-advertise-peer-urls=http://127.0.0.1:1'],
      'new',
      '--initial-cluster has default=http://127.0.0.1:2 but missing from --initial-advertise-peer-urls=http://127.0.0.1:1 (resolved urls: "http://127.0.0.1:1" != "http://127.0.0.1:2")',
    ],
  ]
  for (const [flags, start, message] of cases) {
    const [config, { parts }] = [configOf(...flags), world()]
    const first = config.initialClusterState === 'new' ? planNewCluster : planJoin
    const outcome = start === 'restart' ? Promise.resolve(planRestart(config, parts.logger)) : first(config, parts)
    const name = `${start} ${flags.join(' ')}`
    if (message === undefined) await t.resolves(outcome, name)
    else await rejects(t, outcome, { message }, name)
  }
})

t.test('a restart with discovery logs that it is ignored', async (t) => {
  const { parts, lines } = world()
  planRestart(configOf('--discovery-srv=example.com'), parts.logger)
  t.same(lines, [], 'records are not even looked for')
  planRestart(configOf('--discovery-endpoints=a:1', '--discovery-token=t'), parts.logger)
  matches(t, lines, [
    { level: 'warn', message: 'discovery token is ignored since cluster already initialized; valid logs are found' },
  ])
})

t.test('waits half a minute for names to resolve', async (t) => {
  let asked = 0
  const { clock, parts, lines } = world(() => {
    asked++
    return asked < 4 ? Promise.reject(new Error('lookup h: no such host')) : Promise.resolve('10.0.0.1')
  })
  const found = retryingLookup(parts)('h')
  for (let i = 0; i < 3; i++) {
    await new Promise(setImmediate)
    t.equal(clock.timers, 1)
    clock.tick(1000)
  }
  t.equal(await found, '10.0.0.1')
  t.equal(lines.length, 3)

  const never = world(() => Promise.reject(new Error('lookup h: no such host')))
  const failed = retryingLookup(never.parts)('h').then(
    () => 'found',
    (error: Error) => error.message,
  )
  for (let i = 0; i < 31; i++) {
    await new Promise(setImmediate)
    never.clock.tick(1000)
  }
  t.equal(await failed, 'lookup h: no such host')
  t.equal(never.lines.length, 30)
})

// The ids need not be those that etcd computes from these URLs and the token `etcd-cluster`: the response's ids are
// used.
const MEMBER_A = '{"id":11,"peerURLs":["http://127.0.0.1:1"],"name":"a","clientURLs":["http://127.0.0.1:9"]}'
const MEMBER_B = '{"id":18446744073709551615,"peerURLs":["http://127.0.0.1:2"]}'
const VERSIONS = '{"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0"}'
const JOIN = [
  '--name=b',
  '--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2',
  '--initial-advertise-peer-urls=http://127.0.0.1:2',
  '--initial-cluster-state=existing',
]
const joining = (members: string, versions = VERSIONS, downgrade = 'false') =>
  world(
    undefined,
    pagesOf({
      'http://127.0.0.1:1/members': { body: members, clusterId: 'c1' },
      'http://127.0.0.1:1/version': { body: versions },
      'http://127.0.0.1:1/downgrade/enabled': { body: downgrade },
    }),
  ).parts

t.test('a joining member takes its id and the cluster from the running members', async (t) => {
  const plan = await planJoin(configOf(...JOIN), joining(`[${MEMBER_A},${MEMBER_B}]`))
  t.same(plan, {
    kind: 'join',
    memberId: 18446744073709551615n,
    clusterId: 0xc1n,
    remotes: [{ id: 11n, urls: ['http://127.0.0.1:1'] }],
  })
})

t.test('refuses a list that differs from the running cluster', async (t) => {
  const config = configOf(...JOIN)
  await rejects(t, planJoin(config, joining(`[${MEMBER_A}]`)), {
    message:
      'error validating peerURLs {ClusterID:c1 Members:[&{ID:b RaftAttributes:{PeerURLs:[http://127.0.0.1:1] IsLearner:false} ' +
      'Attributes:{Name:a ClientURLs:[http://127.0.0.1:9]}}] RemovedMemberIDs:[]}: member count is unequal',
  })
  const foreign = MEMBER_B.replace(':2"', ':3"')
  await t.rejects(
    planJoin(config, joining(`[${MEMBER_A},${foreign}]`)),
    /PeerURLs: no match found for existing member \(ffffffffffffffff, \[http:\/\/127.0.0.1:3\]\), last resolver error/,
  )
  await rejects(t, planJoin(config, joining('[]')), {
    message: 'cannot fetch cluster info from peer urls: failed to get raft cluster member(s) from the given URLs',
  })
  await t.rejects(planJoin(config, joining('nonsense')), /could not retrieve cluster information/)
})

t.test('does not join a cluster whose version this server does not support', async (t) => {
  for (const versions of ['{"etcdserver":"3.9.0","etcdcluster":"3.8.0"}', '{"etcdserver":"3.7.0"}', '{}', 'x'])
    await rejects(t, planJoin(configOf(...JOIN), joining(`[${MEMBER_A},${MEMBER_B}]`, versions)), {
      message: 'incompatible with current running cluster',
    })
})

t.test('a cluster that is downgrading only accepts members of the next lower version', async (t) => {
  const join = (cluster: string, downgrade: string) => {
    const versions = `{"etcdserver":"3.8.0","etcdcluster":"${cluster}","storage":"${cluster}"}`
    return planJoin(configOf(...JOIN), joining(`[${MEMBER_A},${MEMBER_B}]`, versions, downgrade))
  }
  const refused = { message: 'incompatible with current running cluster' }
  await t.resolves(join('3.8.0', 'true'))
  await rejects(t, join('3.8.0', 'false'), refused)
  await rejects(t, join('3.7.0', 'true'), refused)
  await t.resolves(join('3.7.0', '404 page not found\n'), 'a release that knows no downgrades')
})

t.test('a member that has served before does not start as a new one', async (t) => {
  const config = configOf(...TWO.map((flag) => flag.replace('http://b:1', 'http://127.0.0.1:5')))
  const plan = await planNewCluster(config, world().parts)
  const initial = initialMembers(plan.kind === 'new' ? plan.initial : [], 'etcd-cluster')
  const own = initial.find(({ name }) => name === 'a')!
  const known = (clientUrls: string, id: bigint = own.id, clusterId = 'c1') =>
    pagesOf({
      'http://127.0.0.1:5/members': { body: `[{"id":${id},"peerURLs":["http://a:1"]${clientUrls}}]`, clusterId },
    })
  await t.resolves(planNewCluster(config, world(undefined, known('')).parts), 'it never published itself')
  await rejects(t, planNewCluster(config, world(undefined, known(',"clientURLs":["http://a:9"]')).parts), {
    message: `member ${hexId(own.id)} has already been bootstrapped`,
  })

  const rebuilt = (clusterId: string) => world(undefined, known(',"clientURLs":["http://a:9"]', 77n, clusterId)).parts
  const same = hexId(computeClusterId(initial.map(({ id }) => id)))
  await rejects(t, planNewCluster(config, rebuilt(same)), { message: 'member 4d has already been bootstrapped' })
  await t.resolves(planNewCluster(config, rebuilt('c1')), 'an older cluster at the same addresses')
})

t.test('a first start waits for the lookups of a majority, and not for those of the rest', async (t) => {
  const list = ['a', 'b', 'c', 'd', 'e'].map((name) => `${name}=http://${name}:1`).join()
  const config = configOf('--name=e', `--initial-cluster=${list}`, '--initial-advertise-peer-urls=http://e:1')
  for (const [slow, isPlanned] of [
    ['ab', true],
    ['abc', false],
  ] as const) {
    const httpGet: PeerHttpGet = (url, ...rest) =>
      slow.includes(new URL(url).hostname) ? new Promise(() => undefined) : pagesOf({})(url, ...rest)
    const { clock, parts } = world(undefined, httpGet)
    let hasPlan = false
    void planNewCluster(config, parts).then(() => (hasPlan = true))
    await clock.advance(5000)
    t.equal(hasPlan, isPlanned, slow)
  }
})
