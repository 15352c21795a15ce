// `quorate leave`: members leave gracefully, one after the other and at once, with TLS and authentication.
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { runSubcommand } from '#src/tools/cli/common/run.ts'
import { leaveCommand } from '#src/tools/cli/leave.ts'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import type { MemberListResponse } from '../../support/messages.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** The defaults are for a machine without other load. */
const LEAVE = ['leave', '--dial-timeout=10s', '--command-timeout=60s']

/** Right after a removal, only a linearizable list is sure to show it at another member. */
const namesAt = async (member: ClusterMember, linearizable = false): Promise<string[]> => {
  const { members } = await member.client.call<MemberListResponse>('Cluster/MemberList', { linearizable })
  return members.map(({ name }) => name).sort()
}

t.test('members leave until one is left, the leader too', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ size: 3, flags: STEADY_LEADER })
  const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  await cluster.lead(m1)
  const left = await quorateCommand(workbench, [...LEAVE, `--endpoints=${m1.endpoint}`])
  matches(t, left, { code: 0, stdout: 'm1 has left the cluster\n', stderr: '' })
  t.same(await namesAt(m2, true), ['m2', 'm3'], 'gone from the list when the command returns')
  matches(t, await m1.exited, { code: 0 }, 'its process ends by itself')
  t.match(m1.log, /leadership transfer finished/)

  // The variables that the server's environment would have.
  const env = { ETCD_LISTEN_CLIENT_URLS: m2.clientUrl }
  matches(t, await quorateCommand(workbench, LEAVE, env), { code: 0 })
  matches(t, await m2.exited, { code: 0 })
  t.same(await namesAt(m3), ['m3'])
  const last = await quorateCommand(workbench, [...LEAVE, `--endpoints=${m3.endpoint}`])
  matches(t, last, { code: 1, stderr: /^Error: this is the only voting member: without it there is no cluster/ })
  t.ok(m3.running)
})

t.test('a member stays when the others would have no quorum', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ size: 3 })
  await cluster.member('m3').kill()
  const refused = await quorateCommand(workbench, [...LEAVE, `--endpoints=${cluster.member('m1').endpoint}`])
  matches(t, refused, { code: 1, stderr: /could lose its quorum without this member: no answer from m3$/m })
  t.same(await namesAt(cluster.member('m1')), ['m1', 'm2', 'm3'])
})

t.test('two of four members leave at once, and a learner, with authentication', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  const cluster = await startSecureCluster(workbench, lab, { size: 4, flags: ['--bcrypt-cost=4'] })
  const [m1, , m3, m4] = cluster.members as [ClusterMember, ClusterMember, ClusterMember, ClusterMember]
  const learner = await cluster.join(m1, [...cluster.members], true)
  for (const [path, request] of [
    ['UserAdd', { name: 'root', password: 'pass' }],
    ['RoleAdd', { name: 'root' }],
    ['UserGrantRole', { user: 'root', role: 'root' }],
    ['AuthEnable', {}],
  ] as const) {
    await m1.client.call(`Auth/${path}`, request)
  }
  const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map((name) => lab.path(name)) as [
    string,
    string,
    string,
  ]
  const env = { ETCDCTL_CACERT: ca, ETCDCTL_CERT: cert, ETCDCTL_KEY: key }
  const nobody = await quorateCommand(workbench, [...LEAVE, `--endpoints=${m3.endpoint}`], env)
  matches(t, nobody, { code: 1, stderr: /^Error: etcdserver: user name not found/ })
  const leaving = [m3, m4, learner]
  const results = await Promise.all(
    leaving.map(({ endpoint }) =>
      quorateCommand(workbench, [...LEAVE, `--endpoints=${endpoint}`, '--user=root:pass'], env),
    ),
  )
  for (const result of results) matches(t, result, { code: 0, stderr: '' })
  for (const member of leaving) matches(t, await member.exited, { code: 0 })
})

t.test('the member of a pod leaves once its StatefulSet is scaled down', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'api')
  writeFileSync(lab.path('token'), 'secret')
  writeFileSync(lab.path('namespace'), 'default')
  let replicas = 2
  let slownessMs = 0
  const kubernetes = createServer({ cert: lab.read('api.crt'), key: lab.read('api.key') }, (_, response) => {
    setTimeout(() => response.end(JSON.stringify({ spec: { replicas } })), slownessMs)
  })
  await new Promise<void>((resolve) => kubernetes.listen(0, '127.0.0.1', resolve))
  workbench.own(kubernetes)
  const cluster = await workbench.startCluster({ size: 3 })
  const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const env = {
    KUBERNETES_SERVICE_HOST: '127.0.0.1',
    KUBERNETES_SERVICE_PORT: String((kubernetes.address() as AddressInfo).port),
    POD_NAME: 'etcd-1',
  }
  Object.assign(process.env, env)
  t.teardown(() => {
    for (const name of Object.keys(env)) Reflect.deleteProperty(process.env, name)
  })
  const flags = ['--if-scaled-down', '--dial-timeout=60s', '--command-timeout=200s']
  const preStop = (): Promise<number> =>
    runSubcommand('quorate leave', leaveCommand(lab.directory), [...flags, `--endpoints=${m2.endpoint}`])
  t.equal(await preStop(), 0)
  t.same(await namesAt(m1), ['m1', 'm2', 'm3'], 'a pod that restarts stays')
  // The hook outlasts a slow API server (5 s by default) and an unhealthy cluster (7 s, four attempts a second).
  replicas = 1
  slownessMs = 5_500
  await m3.kill()
  const leaving = preStop()
  await waitFor('refusals', () => m2.log.split('rejecting member remove').length > 32)
  await m3.start()
  t.equal(await leaving, 0)
  t.same(await namesAt(m3, true), ['m1', 'm3'])
  matches(t, await m2.exited, { code: 0 })
})

t.test('refuses an argument that does not identify exactly one member', async (t) => {
  const workbench = new Workbench(t)
  const several = await quorateCommand(workbench, ['leave'], { ETCDCTL_ENDPOINTS: 'a:1,b:1' })
  matches(t, several, { code: 128, stderr: /one member leaves at a time: name it with --endpoints, not a:1,b:1/ })
  matches(t, await quorateCommand(workbench, ['leave', 'm1']), { code: 128, stderr: /takes no arguments/ })
  const nowhere = await quorateCommand(workbench, ['leave', '--endpoints=127.0.0.1:1', '--dial-timeout=200ms'])
  matches(t, nowhere, { code: 1, stderr: /^Error: .*ECONNREFUSED 127.0.0.1:1$/m })
  const outside = await quorateCommand(workbench, ['leave', '--if-scaled-down'])
  matches(t, outside, { code: 0, stdout: /^The member stays: KUBERNETES_SERVICE_HOST is not set/ })
})
