// The processes of a soak run: three members or a pair with a witness, with TLS and authentication, a gRPC proxy and an
// archiver.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { type Cluster, STEADY_LEADER } from '../../support/cluster.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { PutResponse, RangeResponse } from '../../support/messages.ts'
import { ObjectStorage } from '../../support/object-storage.ts'
import { freePort } from '../../support/ports.ts'
import { programWith } from '../../support/program.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { secured } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { WITNESS_FLAG } from '../../support/witness.ts'
import type { Workbench } from '../../support/workbench.ts'
import { type Route, base64, ignoring, persist } from './connection.ts'
import { type Subject, fetchText } from './measure.ts'

export const USER = { name: 'app', password: 'app-password', prefix: 'app/' }
const ROOT = { name: 'root', password: 'root-password' }
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }

/** Short histories, so that old files are removed many times in one run. */
const MEMBER_FLAGS = ['--snapshot-count=1000', '--max-wals=1', '--bcrypt-cost=4', ...STEADY_LEADER]
const ARCHIVER_FLAGS = ['--full-every=1m', '--keep=2m']

export interface Deployment {
  readonly cluster: Cluster
  readonly subjects: readonly Subject[]
  readonly routes: readonly Route[]
  readonly archive: { readonly directory: string; readonly metricsUrl: string }
  /** Rejects when a process exits. */
  readonly accident: Promise<never>
}

/** Keeps data and logs in `directory`. A witness needs the tool `minio`. */
export async function deploy(workbench: Workbench, directory: string, hasWitness: boolean): Promise<Deployment> {
  const lab = workbench.own(new CertificateLab())
  writeFileSync(lab.path('password'), ROOT.password, { mode: 0o600 })
  const flags = [...MEMBER_FLAGS, `--quorate-root-password-file=${lab.path('password')}`]
  const env = hasWitness ? (await ObjectStorage.startMinio(workbench)).environment(directory) : undefined
  if (hasWitness) flags.push(WITNESS_FLAG)
  const options = secured(lab, { size: hasWitness ? 2 : 3, directory, logsToFiles: true, flags, env })
  const identity = (name: string, commonName: string): Route['tls'] => {
    lab.certificate('ca', name, { usage: 'clientAuth', commonName })
    return { ca: lab.read('ca.crt'), cert: lab.read(`${name}.crt`), key: lab.read(`${name}.key`) }
  }
  const tls = identity('nameless', '')
  const cluster = await workbench.startCluster({ ...options, clientTls: identity('root', ROOT.name) })
  const { members } = cluster
  await addUser(cluster)

  const toMembers = [
    `--endpoints=${members.map(({ clientUrl }) => clientUrl).join()}`,
    ...['--cacert', lab.path('ca.crt'), '--cert', lab.path('nameless.crt'), '--key', lab.path('nameless.key')],
  ]
  const start = (name: string, args: readonly string[]) => {
    const logPath = join(directory, `${name}.log`)
    const { pid, exited } = workbench.spawn(...programWith([...args, ...toMembers]), { logPath })
    return { name, pid, exited }
  }
  const [endpoint, metrics] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
  const archive = { directory: join(directory, 'archive'), metricsUrl: `http://${metrics}/metrics` }
  const proxy = start('proxy', [
    ...['grpc-proxy', 'start', '--listen-addr', endpoint],
    ...['--cert-file', lab.path('server.crt'), '--key-file', lab.path('server.key')],
  ])
  const archiver = start('archiver', [
    ...['backup', 'run', '--to', archive.directory, '--metrics-listen', metrics, ...ARCHIVER_FLAGS],
    ...['--user', `${ROOT.name}:${ROOT.password}`],
  ])
  const accident = Promise.race(
    [...members, proxy, archiver].map(async ({ name, exited }) => {
      const { code, signal } = await exited
      throw new Error(`${name} exited with ${signal ?? code}`)
    }),
  )
  const isUp = (url: string): Promise<boolean> => fetchText(url, tls).then(Boolean, () => false)
  for (const url of [`https://${endpoint}/proxy/metrics`, `http://${metrics}/readyz`])
    await Promise.race([accident, waitFor(`response of ${url}`, () => isUp(url))])

  return {
    cluster,
    archive,
    accident,
    subjects: [
      ...members.map(({ name, pid, dataDir, clientUrl }) => ({
        name,
        pid,
        directory: dataDir,
        metrics: () => fetchText(`${clientUrl}/metrics`, tls),
      })),
      proxy,
      { ...archiver, directory: archive.directory },
    ],
    routes: [
      ...members.flatMap(({ name, endpoint }) =>
        (['grpc', 'json', 'websocket'] as const).map((protocol) => ({ name, protocol, endpoint, tls })),
      ),
      { name: proxy.name, protocol: 'grpc', endpoint, tls },
    ],
  }
}

export const asRoot = <T>(cluster: Cluster, method: string, request: object = {}): Promise<T> =>
  persist(() => cluster.members[0]!.client.call<T>(method, request))

async function addUser(cluster: Cluster): Promise<void> {
  const { name, password, prefix } = USER
  await waitFor('authentication', async () => (await asRoot<{ enabled: boolean }>(cluster, 'Auth/AuthStatus')).enabled)
  const perm = { permType: 'READWRITE', key: base64(prefix), range_end: base64(`${prefix}~`) }
  await asRoot(cluster, 'Auth/RoleAdd', { name }).catch(ignoring(/already exists/))
  await asRoot(cluster, 'Auth/RoleGrantPermission', { name, perm })
  await asRoot(cluster, 'Auth/UserAdd', { name, password }).catch(ignoring(/already exists/))
  await asRoot(cluster, 'Auth/UserGrantRole', { user: name, role: name })
}

/**
 * Starts a server from the archive, and returns the number of its keys.
 * @throws unless they are those of the cluster, with their values, revisions and leases.
 */
export async function checkRestore(workbench: Workbench, { cluster, archive }: Deployment): Promise<number> {
  const { revision } = (await asRoot<PutResponse>(cluster, 'KV/Put', { key: base64('end') })).header
  await waitFor(`revision ${revision} in the archive`, async () => {
    const [, archived] = /^quorate_backup_revision (.*)$/m.exec(await fetchText(archive.metricsUrl)) ?? []
    return Number(archived) >= Number(revision)
  })
  const dataDir = join(workbench.directory(), 'data')
  const restore = ['backup', 'restore', '--from', archive.directory, '--data-dir', dataDir, '--to-revision', revision]
  const { code, stderr } = await quorateCommand(workbench, [...restore, '--bump-revision=0'])
  assert.equal(code, 0, stderr)
  const client = workbench.own(new GrpcClient((await workbench.start('quorate', { dataDir })).endpoint))
  const { token } = await persist(() => client.call<{ token: string }>('Auth/Authenticate', ROOT))
  const range = { ...EVERYTHING, revision }
  const { kvs } = await persist(() => client.call<RangeResponse>('KV/Range', range, { metadata: { token } }))
  assert.deepEqual(kvs, (await asRoot<RangeResponse>(cluster, 'KV/Range', range)).kvs, 'the restored keys differ')
  return kvs.length
}
