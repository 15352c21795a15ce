// Discovery through another cluster, of real etcd and of quorate.
//
// Needs: etcd, etcdctl
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { freePort } from '../../support/ports.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const keyOf = (token: string, rest: string): string => `/_etcd/registry/${token}/${rest}`

interface Line {
  readonly level: string
  readonly msg: string
  readonly error?: string
}

/** Returns how a member has ended, with the last four lines of its log when discovery failed. */
const endOf = async (member: ClusterMember): Promise<{ code: number | null; lines: Line[] }> => {
  const { code } = await member.exited
  const lines = member.log.split('\n').flatMap((line) => (line.startsWith('{') ? [JSON.parse(line) as Line] : []))
  return { code, lines: lines.filter(({ level }) => level !== 'info').slice(-4) }
}

t.test('three members find each other, and a fourth finds the cluster full', async (t) => {
  const workbench = new Workbench(t)
  const registry = await workbench.start('reference')
  const access = ['--discovery-token=t', `--discovery-endpoints=http://127.0.0.1:${await freePort()},${registry.url}`]
  const cluster = await workbench.makeCluster({ size: 4, flags: access })
  const [one, two, three, four] = cluster.members as [ClusterMember, ClusterMember, ClusterMember, ClusterMember]
  const start = (member: ClusterMember): void => member.launch({ initialCluster: '' })

  start(four)
  const unknown = await endOf(four)
  t.equal(unknown.code, 1)
  matches(t, unknown.lines, [
    { level: 'error', msg: 'discovery failed to join cluster', error: 'discovery: size key not found' },
    { msg: 'bootstrap failed', error: 'failed to join discovery cluster (discovery: size key not found)' },
    { level: 'warn', msg: 'failed to bootstrap; discovery token was already used' },
    { level: 'warn', msg: 'do not reuse discovery token; generate a new one to bootstrap a cluster' },
  ])

  await etcdctl(registry.endpoint, ['put', keyOf('t', '_config/size'), '3'])
  start(one)
  await waitFor('the first member', () => one.log.includes('waiting for peers from discovery service'))
  await registry.kill()
  await waitFor('a lost connection', () => one.log.includes('retry connecting to discovery service'))
  await registry.restart()
  start(two)
  start(three)
  await Promise.all([one, two, three].map((member) => member.ready()))
  await cluster.leader([one, two, three])

  start(four)
  const late = await endOf(four)
  matches(t, late.lines[1], { error: 'failed to join discovery cluster (discovery: cluster is full)' })
  const { stdout } = await etcdctl(registry.endpoint, ['get', '--prefix', keyOf('t', 'members'), '--print-value-only'])
  t.same(
    stdout.trim().split('\n').sort(),
    [one, two, three].map(({ name, peerUrl }) => `${name}=${peerUrl}`),
  )

  await registry.kill()
  await one.terminate()
  start(one)
  await one.ready()
  t.match(one.log, /discovery token is ignored since cluster already initialized; valid logs are found/)
})

t.test('members in state auto bootstrap, join and rejoin through the discovery service', async (t) => {
  const workbench = new Workbench(t)
  const registry = await workbench.start('quorate')
  const access = ['--discovery-token=t', `--discovery-endpoints=${registry.url}`]
  const cluster = await workbench.makeCluster({ size: 4, flags: access })
  const [one, two, three, four] = cluster.members as [ClusterMember, ClusterMember, ClusterMember, ClusterMember]
  const start = (member: ClusterMember): void => member.launch({ initialCluster: '', state: 'auto' })
  start(one)
  await waitForLog(one, 'discovery: size key not found')
  await etcdctl(registry.endpoint, ['put', keyOf('t', '_config/size'), '3'])
  await waitForLog(one, '1 initial members are known, and 3 are expected')
  await one.kill()
  start(one)
  start(two)
  await waitForLog(two, '2 initial members are known, and 3 are expected')
  start(three)
  await Promise.all([one, two, three].map((member) => member.ready()))
  t.match(two.log, /bootstrapping a new cluster/)

  start(four)
  await four.ready()
  t.match(four.log, /joined a running cluster/, 'the registry is full')
  await one.kill()
  one.wipe()
  start(one)
  await one.ready()
  t.match(one.log, /joined a running cluster/, 'an empty disk')
  const members = await etcdctl(two.endpoint, ['member', 'list'])
  t.equal(members.stdout.trim().split('\n').length, 4, members.stdout)

  await registry.kill()
  await one.terminate()
  start(one)
  await one.ready()
})

t.test('uses a quorate cluster as discovery service, with TLS and a user', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'registry')
  const pair = ['--cert-file', lab.path('registry.crt'), '--key-file', lab.path('registry.key')]
  const registry = await workbench.start('quorate', { clientScheme: 'https', flags: pair })
  const ctl = (...args: string[]) => etcdctl(registry.url, ['--cacert', lab.path('ca.crt'), ...args])
  await ctl('put', keyOf('t', '_config/size'), '1')
  await ctl('user', 'add', 'root:secret')
  await ctl('user', 'grant-role', 'root', 'root')
  await ctl('auth', 'enable')

  const cluster = await workbench.makeCluster({
    size: 1,
    flags: [
      ...['--discovery-token=t', `--discovery-endpoints=${registry.endpoint}`],
      ...['--discovery-cacert', lab.path('ca.crt'), '--discovery-user=root'],
      // A login hashes the password, which on a busy machine outlasts the default of 2 s.
      ...['--discovery-dial-timeout=60s', '--discovery-request-timeout=60s'],
    ],
  })
  const [member] = cluster.members as [ClusterMember]
  member.launch({ initialCluster: '', extra: ['--discovery-password=wrong'] })
  const refused = await endOf(member)
  t.equal(refused.code, 1)
  const error = 'failed to join discovery cluster (etcdserver: authentication failed, invalid user ID or password)'
  matches(t, refused.lines.at(-2), { error })
  member.launch({ initialCluster: '', extra: ['--discovery-password=secret'] })
  await member.ready()
  t.match(member.log, /discovery joined cluster successfully/)
})
