// `quorate status` and `quorate leave` in a member's own container, where they only have its variables and die with it.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { secured } from '../../support/secure-cluster.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const AS_PROCESS_ONE = ['--pid', '--fork', '--kill-child', '--mount-proc']
const PATIENT = ['--dial-timeout=20s', '--command-timeout=60s']
const noNamespace = spawnSync('unshare', [...AS_PROCESS_ONE, 'true']).status !== 0 && 'needs unshare --pid, as root'

t.test('with TLS and authentication, whether or not a variable names the CA', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  writeFileSync(lab.path('password'), 'pass')
  const options = secured(lab, { size: 4 })
  // A certificate with a common name would be a user.
  const flags = options.flags!.filter((flag) => flag !== '--client-cert-auth')
  flags.push('--bcrypt-cost=4', `--quorate-root-password-file=${lab.path('password')}`)
  const cluster = await workbench.startCluster({ ...options, flags })
  const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember, ClusterMember]
  const inside = (member: ClusterMember, command: string, more = {}, flags = PATIENT) =>
    quorateCommand(workbench, [command, ...flags], {
      ETCD_LISTEN_CLIENT_URLS: member.clientUrl,
      ETCD_CERT_FILE: lab.path('server.crt'),
      ETCD_KEY_FILE: lab.path('server.key'),
      ETCDCTL_USER: 'root:pass',
      ...more,
    })
  for (const more of [{}, { ETCD_TRUSTED_CA_FILE: lab.path('ca.crt') }]) {
    const { code, stdout } = await inside(m1, 'status', more)
    t.equal(code, 0, stdout)
    t.same(stdout.match(/\b(?:leader|voter)(?= +ok )/g)?.sort(), ['leader', 'voter', 'voter', 'voter'])
  }
  const all = [...PATIENT, `--cacert=${lab.path('ca.crt')}`, `--endpoints=${m1.clientUrl},${m2.clientUrl}`]
  all.push(`--cert=${lab.path('server.crt')}`, `--key=${lab.path('server.key')}`)
  for (const [user, remedy] of [
    ['', /^Error: cannot check m1 and 1 more: .* needs --user/],
    ['root:wrong', /^Error: cannot check m1 and 1 more: .* password of --user/],
  ] as const) {
    const { code, stdout, stderr } = await inside(m1, 'status', { ETCDCTL_USER: user }, all)
    t.same([code, stdout.split('\n')[0]], [1, 'Cluster: health unknown'])
    matches(t, stderr, remedy)
  }
  matches(t, await inside(m3, 'leave'), { code: 0, stdout: 'm3 has left the cluster\n' })
  await m2.kill()
  // A login fails during an election.
  const isDown = async (): Promise<boolean> =>
    /^ {2}m2 +voter +down /m.test((await inside(m1, 'status', {}, [])).stdout)
  await t.resolves(waitFor('m2 as down', isDown, { timeoutMs: 120_000 }))
})

t.test('both exit although a connection never completes, as to the address of a deleted pod', async (t) => {
  const workbench = new Workbench(t)
  const silent = workbench.own(createServer((socket) => socket.on('error', () => undefined).resume()))
  const port = await freePort()
  await once(silent.listen(port, '127.0.0.1'), 'listening')
  const flags = [`--endpoints=https://127.0.0.1:${port}`, '--dial-timeout=200ms', '--command-timeout=200ms']
  for (const command of ['leave', 'status'])
    matches(t, await quorateCommand(workbench, [command, ...flags]), { code: 1, stderr: /^Error: / }, command)
})

t.test('a removed member that is process 1 exits after `quorate leave`', { skip: noNamespace }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1 })
  const [m1] = cluster.members as [ClusterMember]
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
  const request = { peerURLs: [peer], isLearner: true }
  const { member } = await m1.client.call<{ member: { ID: string } }>('Cluster/MemberAdd', request)
  const program = serverCommand('quorate').flat().join(' ')
  // The command waits for its password, as a slow hook waits for a response.
  const script = `exec 3<&0
    (${program} leave --endpoints=${client} --user=root --dial-timeout=1s --command-timeout=1s <&3; echo "ended by itself") &
    exec ${program} --name=m2 --data-dir=${join(workbench.directory(), 'data')} --initial-cluster-state=existing \\
      --initial-cluster=${cluster.initialCluster()},m2=${peer} --initial-advertise-peer-urls=${peer} \\
      --listen-peer-urls=${peer} --listen-client-urls=${client} --advertise-client-urls=${client}`
  const container = workbench.spawn('unshare', [...AS_PROCESS_ONE, 'sh', '-c', script])
  const logged = (text: string): Promise<boolean> =>
    waitFor(text, () => container.stderr.includes(text), { detail: () => container.stderr })
  await logged('ready to serve client requests')
  await m1.client.call('Cluster/MemberRemove', { ID: member.ID })
  await logged('closed etcd server')
  container.endInput('pass\n')
  matches(t, await container.exited, { code: 0 })
  t.match(container.stdout, /ended by itself/)
})
