// Runs the topics of the suite `conformance` on three members with TLS: etcd 3.7 beside the executable in a bare system.
//
//   TOPIC=watch     only topics whose name contains the word
//
// Runs: release
// Needs: bare system, qemu, readelf, etcd 3.7, etcdctl 3.7, etcdutl 3.7, openssl
import { mkdirSync } from 'node:fs'
import t from 'tap'
import { computeClusterId, computeMemberId } from '#src/proto/index.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { Party, compareSteps, partyDirectory, storageVersionSet } from '../../compat/conformance/runner.ts'
import { topics } from '../../compat/conformance/topics/index.ts'
import { type Cluster, type ClusterMember, SLOW_ELECTIONS } from '../../support/cluster.ts'
import type { StatusResponse } from '../../support/messages.ts'
import { secured } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { type ClusterStartOptions, Workbench } from '../../support/workbench.ts'
import { archivesUnderTest, ownArchitecture } from './archives.ts'
import { BareSystem } from './bare-system.ts'

/** The topics name the member of a `Server` by these. */
const NAMED_MEMBER = { peerUrl: 'http://127.0.0.1:2380', id: 'b71f75320dc06a6c' }
/** Otherwise a young cluster refuses new members. */
const FLAGS = [...SLOW_ELECTIONS, '--strict-reconfig-check=false']
const SIXTEEN_DIGITS = 16n ** 15n

const statusOf = (member: ClusterMember): Promise<StatusResponse> =>
  waitFor(`the status of ${member.name}`, () => member.status())
const termOf = async (cluster: Cluster): Promise<number> => Number((await statusOf(await cluster.leader())).raftTerm)

const shared = new Workbench(t)
const system = new BareSystem(shared, archivesUnderTest(shared), ownArchitecture)
const lab = shared.own(new CertificateLab())
const { flags: tlsFlags = [], ...secure } = secured(lab, { size: 3 })
for (const { name, steps, flags = [], isForOneMember = false } of topics) {
  if (isForOneMember || !name.includes(process.env['TOPIC'] ?? '')) continue
  t.test(name, async (t) => {
    const workbench = new Workbench(t)
    const options = { ...secure, flags: [...tlsFlags, ...FLAGS, ...flags] }
    const directory = workbench.directory()
    const command = system.command('etcd', { writable: [directory], readOnly: [lab.directory] })
    const clusters = await Promise.all([
      start(workbench, { ...options, kind: 'reference', version: '3.7' }),
      start(workbench, { ...options, directory }, command),
    ])
    const term = Math.max(...(await Promise.all(clusters.map(termOf)))) + 2
    await Promise.all(clusters.map((cluster) => leadFirst(cluster, term)))
    const files = workbench.directory()
    const [reference, subject] = await Promise.all(
      clusters.map((cluster) => partyOf(cluster, lab, partyDirectory(files, cluster.options.kind))),
    )
    for await (const step of compareSteps(steps, reference!, subject!, true)) {
      t.same(step.found, step.expected, `etcdctl ${step.title}`)
    }
  })
}

async function start(
  workbench: Workbench,
  options: ClusterStartOptions,
  command?: [string, ...string[]],
): Promise<Cluster> {
  const cluster = await workbench.makeCluster(options)
  const flags = { initialCluster: cluster.initialCluster(), token: tokenFor(cluster) }
  for (const member of cluster.members) member.launch(command === undefined ? flags : { ...flags, command })
  await Promise.all(cluster.members.map((member) => member.ready()))
  return cluster
}

/**
 * Members are listed by ID, a hash of peer URL and token. Returns a token that orders them by name, and gives 16 digits
 * to them and to the cluster's ID, a hash of theirs: etcdctl pads shorter ones.
 */
function tokenFor({ members }: Cluster): string {
  for (let i = 0; ; i++) {
    const ids = members.map(({ peerUrl }) => computeMemberId([peerUrl], `token-${i}`))
    const isOrdered = ids.every((id, at) => id > (ids[at - 1] ?? SIXTEEN_DIGITS))
    if (isOrdered && computeClusterId(ids) >= SIXTEEN_DIGITS) return `token-${i}`
  }
}

/** Responses show leader and term. Each move of the leadership begins a term; the last goes to the first member. */
async function leadFirst(cluster: Cluster, term: number): Promise<void> {
  const [first, ...others] = cluster.members
  while ((await termOf(cluster)) < term - 1) {
    const leader = await cluster.leader()
    await cluster.lead(others.find((member) => member !== leader)!)
  }
  await cluster.lead(first!)
}

async function partyOf({ members }: Cluster, lab: CertificateLab, directory: string): Promise<Party> {
  const places = new Map<string, string>()
  const hex = (id: string): string => BigInt(id).toString(16)
  for (const member of members) {
    await storageVersionSet(() => statusOf(member))
    const { member_id: id, cluster_id: clusterId } = (await statusOf(member)).header
    for (const text of [id, hex(id)]) places.set(text, `<${member.name}>`)
    for (const text of [clusterId, hex(clusterId)]) places.set(text, '<cluster>')
    places.set(member.peerUrl, `<peer URL of ${member.name}>`).set(member.endpoint, `<endpoint of ${member.name}>`)
  }
  const first = members[0]!
  const inputs = new Map([
    [NAMED_MEMBER.peerUrl, first.peerUrl],
    [NAMED_MEMBER.id, hex(await first.id())],
  ])
  const flags = [
    `--cacert=${lab.path('ca.crt')}`,
    `--cert=${lab.path('client.crt')}`,
    `--key=${lab.path('client.key')}`,
  ]
  mkdirSync(directory)
  return new Party({ endpoint: first.endpoint, flags, inputs, places }, '3.7', directory)
}
