// Saves snapshots of a running server with every client, restores them with etcd's tool and ours, and serves them with
// real etcd: with the same keys, leases and hashes, and the members of the new cluster.
import { execFile } from 'node:child_process'
import { chownSync, existsSync, mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { matches } from '#support/match.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { type CommandResult, etcdctl } from '../../support/etcdctl.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import {
  type HashKVResponse,
  type LeaseGrantResponse,
  type PutResponse,
  type StatusResponse,
} from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { missingReference, ReferenceEtcd } from '../../support/reference-etcd.ts'
import { findTool } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const KEYS = 400
const LANES = 4
/** Writes that share a round are cheaper. */
const FILLING_LANES = 32
/** Any but root. */
const OTHER_USER = 4242
const run = promisify(execFile)
const skip = missingReference('3.4') || missingReference('3.5')

const shared = new Workbench(t)

/** Runs a command that may fail. */
const attempt = (...args: string[]): Promise<CommandResult> => frequentCommand(shared, args)

/** @throws when the command fails. */
const quorate = async (...args: string[]): Promise<CommandResult> => {
  const result = await attempt(...args)
  if (result.code !== 0) throw new Error(`quorate ${args.join(' ')}: exit code ${result.code}\n${result.stderr}`)
  return result
}

/** Makes puts, deletes and transactions until it is stopped, which returns the last revision. */
const writing = (client: GrpcClient, lease: string, count = LANES): (() => Promise<number>) => {
  let stopped = false
  let revision = 0
  let next = 0
  const lane = async (): Promise<void> => {
    while (!stopped) {
      const i = next++
      const key = Buffer.from(`key/${(i * 37) % KEYS}`)
      const put = { key, value: Buffer.alloc(i % 700, `v${i} `), lease: i % 11 === 0 ? lease : '0' }
      const { header } =
        i % 9 === 0
          ? await client.call<PutResponse>('KV/DeleteRange', { key })
          : i % 13 === 0
            ? await client.call<PutResponse>('KV/Txn', {
                success: [{ request_put: put }, { request_put: { key: Buffer.from(`other/${i}`), value: key } }],
              })
            : await client.call<PutResponse>('KV/Put', put)
      revision = Math.max(revision, Number(header.revision))
    }
  }
  const lanes = Promise.all(Array.from({ length: count }, lane))
  return async () => {
    stopped = true
    await lanes
    return revision
  }
}

const hashAt = async (client: GrpcClient, revision: number): Promise<number> =>
  (await client.call<HashKVResponse>('Maintenance/HashKV', { revision: String(revision) })).hash

interface Filled {
  readonly server: Server
  readonly client: GrpcClient
  readonly lease: string
  readonly compacted: number
}

const fill = async (workbench: Workbench): Promise<Filled> => {
  const server = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(server.endpoint))
  const { ID: lease } = await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: '5000' })
  const stop = writing(client, lease, FILLING_LANES)
  const revision = async (): Promise<number> =>
    Number((await client.call<StatusResponse>('Maintenance/Status')).header.revision)
  await waitFor('several versions of each key', async () => (await revision()) > 5 * KEYS)
  const compacted = (await stop()) >> 1
  await client.call('KV/Compact', { revision: String(compacted), physical: true })
  await waitFor('the storage version', async () => {
    const { storageVersion } = await client.call<{ storageVersion: string }>('Maintenance/Status')
    return storageVersion !== ''
  })
  return { server, client, lease, compacted }
}

/** One server for all tests that need a history. The last of them stops it. */
const filled = await fill(shared)

const restoredBy: Record<string, (args: string[]) => Promise<unknown>> = {
  etcdutl: (args) => run(findTool('etcdutl', '3.5')!, ['snapshot', 'restore', ...args]),
  quorate: (args) => quorate('snapshot', 'restore', '--bump-revision=0', ...args),
}

t.test('saves under load with each client, restores with each tool, serves with etcd', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const { server, client, lease, compacted } = filled
  const dir = workbench.directory()
  const stop = writing(client, lease)
  const files = ['3.4', '3.5', 'quorate'].map((name) => join(dir, `${name}.db`))
  await Promise.all([
    etcdctl(server.endpoint, ['snapshot', 'save', files[0]!], { version: '3.4' }),
    etcdctl(server.endpoint, ['snapshot', 'save', files[1]!], { version: '3.5' }),
    quorate('snapshot', 'save', `--endpoints=${server.endpoint}`, files[2]!).then(({ stdout }) =>
      t.equal(stdout, `Snapshot saved at ${files[2]}\nServer version 3.7.0\n`),
    ),
  ])
  const last = await stop()

  for (const [i, file] of files.entries()) {
    const theirs = JSON.parse(
      (await run(findTool('etcdutl', '3.5')!, ['snapshot', 'status', file, '-w', 'json'])).stdout,
    ) as { hash: number; revision: number; totalSize: number }
    const ours = JSON.parse((await quorate('snapshot', 'status', file, '-w', 'json')).stdout) as typeof theirs
    const { hash, revision, totalSize } = theirs
    matches(t, ours, { hash, revision, totalSize, version: '3.7.0' })
    t.ok(revision > compacted && revision <= last, `a revision in between: ${revision}`)

    const tool = ['etcdutl', 'quorate', 'quorate'][i]!
    const dataDir = join(dir, `data-${i}`)
    const peer = `http://127.0.0.1:${await freePort()}`
    const cluster = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`]
    await restoredBy[tool]!([file, `--data-dir=${dataDir}`, ...cluster])
    const etcd = await ReferenceEtcd.start('3.5', dataDir, [], peer)
    const restored = workbench.own(new GrpcClient(etcd.clientUrl.replace('http://', '')))
    try {
      for (const at of [compacted + 1, (compacted + revision) >> 1, revision]) {
        t.equal(await hashAt(restored, at), await hashAt(client, at), `restored by ${tool}: HashKV at ${at}`)
      }
      const attached = async (from: GrpcClient): Promise<string[]> =>
        (await from.call<{ keys: Buffer[] }>('Lease/LeaseTimeToLive', { ID: lease, keys: true })).keys
          .map(String)
          .sort()
      t.ok((await attached(restored)).length > 0, 'the lease has its keys')
      t.match(await etcd.ctl('member', 'list'), new RegExp(`^[0-9a-f]+, started, m1, ${peer}, [^\\n]*\\n$`))
      const { header } = await restored.call<PutResponse>('KV/Put', {
        key: Buffer.from('new'),
        value: Buffer.from('x'),
      })
      t.equal(Number(header.revision), revision + 1, 'etcd continues')
    } finally {
      await etcd.stop('SIGTERM')
    }
    const verified = await quorate('verify', `--data-dir=${dataDir}`)
    t.match(verified.stdout, /^log: ok .*\nsnap\/.*: ok .*\nsnap\/db: ok .*\n/, 'the state as etcd restored it')
  }
})

t.test('etcd completes a compaction that was running during the snapshot', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const flags = ['--experimental-compaction-batch-limit=100', '--experimental-compaction-sleep-interval=1h']
  const server = await workbench.start('quorate', { flags })
  const client = workbench.own(new GrpcClient(server.endpoint))
  for (let i = 0; i < 3000; i += 100) {
    const success = Array.from({ length: 100 }, (_, j) =>
      (i + j) % 7 === 0
        ? { request_delete_range: { key: Buffer.from(`k${j}`) } }
        : { request_put: { key: Buffer.from(`k${j}`), value: Buffer.alloc(200, `${i + j}`) } },
    )
    await client.call('KV/Txn', { success })
  }
  const file = join(workbench.directory(), 'saved.db')
  const savedRows = async (): Promise<number> => {
    await quorate('snapshot', 'save', `--endpoints=${server.endpoint}`, file)
    const status = await run(findTool('etcdutl', '3.5')!, ['snapshot', 'status', file, '-w', 'json'])
    return (JSON.parse(status.stdout) as { totalKey: number }).totalKey
  }
  const before = await savedRows()
  const compacted = 25
  await client.call('KV/Compact', { revision: String(compacted) })
  await waitFor('rows that are gone', async () => (await savedRows()) < before)
  t.notMatch(server.log, 'finished scheduled compaction')
  const dataDir = join(workbench.directory(), 'data')
  const peer = `http://127.0.0.1:${await freePort()}`
  const cluster = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`]
  await quorate('snapshot', 'restore', file, `--data-dir=${dataDir}`, '--bump-revision=0', ...cluster)
  const etcd = await ReferenceEtcd.start('3.5', dataDir, [], peer)
  const restored = workbench.own(new GrpcClient(etcd.clientUrl.replace('http://', '')))
  try {
    for (const at of [compacted + 1, 29, 31]) t.equal(await hashAt(restored, at), await hashAt(client, at), `at ${at}`)
  } finally {
    await etcd.stop('SIGTERM')
  }
})

t.test('followers and learners serve snapshots too', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 2, flags: STEADY_LEADER })
  const [leader, follower] = [cluster.member('m1'), cluster.member('m2')]
  await cluster.lead(leader)
  const learner = await cluster.join(leader, [leader, follower], true)
  await leader.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.from('v') })
  const applied = Number((await leader.status(HANG_MS))?.raftAppliedIndex)
  for (const member of [follower, learner]) {
    await waitFor('the put', async () => Number((await member.status())?.raftAppliedIndex) >= applied)
    const file = join(workbench.directory(), `${member.name}.db`)
    const saved = await etcdctl(member.endpoint, ['snapshot', 'save', file])
    t.equal(saved.code, 0, saved.stderr)
    t.match((await quorate('snapshot', 'status', file)).stdout, /^[0-9a-f]+, 2, 1, \d+ kB, /)
  }
})

t.test('refuses an invalid restore, and leaves nothing that looks complete', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const { server } = filled
  const dir = workbench.directory()
  const file = join(dir, 'good.db')
  await quorate('snapshot', 'save', `--endpoints=${server.endpoint}`, file)
  t.notOk(existsSync(`${file}.part`))
  const bytes = readFileSync(file)
  const damaged = join(dir, 'damaged.db')
  writeFileSync(damaged, Buffer.from(bytes).fill(0xff, 9000, 9004))
  const plain = join(dir, 'plain.db')
  writeFileSync(plain, bytes.subarray(0, -32))
  const dataDir = join(dir, 'data')
  const restore = (...args: string[]) => attempt('snapshot', 'restore', `--data-dir=${dataDir}`, ...args)
  for (const [args, code, text] of [
    [[], 128, /snapshot restore requires exactly one argument/],
    [[join(dir, 'none.db')], 1, /open .*none\.db: no such file or directory/],
    [[damaged], 1, /SHA-256/],
    [[plain], 1, /snapshot missing hash but --skip-hash-check=false/],
    [[file, '--name=x'], 1, /couldn't find local name "x" in the initial cluster configuration/],
    [[file, '--bump-revision=5', '--mark-compacted=false'], 128, /--mark-compacted required if --revision-bump > 0/],
    [[file, '--bump-revision=0', '--mark-compacted'], 128, /--mark-compacted required if --revision-bump > 0/],
    [[file, '--bump-revision=9007199254740993'], 128, /--bump-revision must be at most/],
    [[file, '--bump-revision=x'], 1, /invalid argument "x" for "--bump-revision" flag/],
    [[file, `--wal-dir=${dir}`], 1, /wal-dir .* exists/],
  ] as const) {
    const failure = await restore(...args)
    t.equal(failure.code, code, args.join(' '))
    matches(t, failure.stderr, text)
    t.notOk(existsSync(join(dataDir, 'member')))
  }
  t.equal((await restore(file)).code, 0, 'the same place still serves')
  const again = await restore(file)
  t.not(again.code, 0)
  t.match(again.stderr, /data-dir ".*" not empty or could not be read/)

  // As a process, which must exit although it has no connection.
  const nowhere = [`--endpoints=127.0.0.1:${await freePort()}`, '--dial-timeout=300ms']
  const unreachable = await quorateCommand(workbench, ['snapshot', 'save', ...nowhere, join(dir, 'x.db')])
  t.equal(unreachable.code, 5)
  t.notOk(existsSync(join(dir, 'x.db.part')))
})

t.test('a restored log goes to a --wal-dir that exists, at the restore or at the first start', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const { server, client, lease } = filled
  await client.call('KV/Put', { key: Buffer.from('last'), value: Buffer.from('v'), lease })
  const dir = workbench.directory()
  const file = join(dir, 'saved.db')
  await quorate('snapshot', 'save', `--endpoints=${server.endpoint}`, file)
  for (const when of ['restore', 'start']) {
    const [dataDir, walDir] = [join(dir, when), join(dir, `${when}-wal`)]
    mkdirSync(walDir)
    const peer = `http://127.0.0.1:${await freePort()}`
    const member = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`]
    const own = when === 'restore' ? [`--wal-dir=${walDir}`] : []
    await quorate('snapshot', 'restore', file, `--data-dir=${dataDir}`, ...member, ...own)
    t.equal(existsSync(join(dataDir, 'member/wal')), when === 'start')
    const restored = await workbench.start('quorate', { dataDir, flags: ['--name=m1', `--wal-dir=${walDir}`] })
    t.equal((await etcdctl(restored.endpoint, ['get', 'last'])).stdout, 'last\nv\n')
    t.notOk(existsSync(join(dataDir, 'member/wal')))
    t.same(
      readdirSync(walDir).filter((name) => !/\.(?:wal|tmp)$/.test(name)),
      [],
    )
    await restored.terminate()
  }
})

t.test('saves from servers with TLS and with users, and explains failures', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const dir = workbench.directory()
  const file = join(dir, 'saved.db')
  const secure = await workbench.start('quorate', { clientScheme: 'https', flags: ['--auto-tls'] })
  const save = (...args: string[]) => quorate('snapshot', 'save', file, ...args)
  const certificate = join(secure.options.dataDir, 'fixtures/client/cert.pem')
  t.match((await save(`--endpoints=${secure.endpoint}`, `--cacert=${certificate}`)).stdout, /^Snapshot saved at /)
  const stranger = await quorateCommand(workbench, ['snapshot', 'save', file, `--endpoints=${secure.url}`])
  t.equal(stranger.code, 5)
  t.match(stranger.stderr, /x509: certificate signed by unknown authority/)

  const etcd = await ReferenceEtcd.start('3.5', join(dir, 'data'))
  try {
    for (const words of ['user add root:secret', 'user grant-role root root', 'auth enable']) {
      await etcd.ctl(...words.split(' '))
    }
    const endpoints = `--endpoints=${etcd.clientUrl}`
    t.match((await save(endpoints, '--user=root:secret')).stdout, /^Snapshot saved at /)
    t.match((await save(endpoints, '--user=root', '--password=secret')).stdout, /^Snapshot saved at /)
    for (const [user, text] of [
      [['--user=root:wrong'], /invalid user ID or password/],
      [[], /user name is empty/],
    ] as const) {
      const refused = await attempt('snapshot', 'save', file, endpoints, ...user)
      t.not(refused.code, 0)
      matches(t, refused, { stderr: text })
    }
    t.match((await quorate('snapshot', 'status', file)).stdout, /^[0-9a-f]+, 0, 0, \d+ kB, \n$/)
  } finally {
    await etcd.stop('SIGTERM')
  }
})

t.test("verify reads quorate's data directories, and reports corruption", { skip }, async (t) => {
  const { server, client } = filled
  const { dataDir } = server.options
  const running = await attempt('verify', `--data-dir=${dataDir}`)
  t.equal(running.code, 1)
  t.match(running.stderr, /2 of 2 parts could not be verified/)
  const { hash, header } = await client.call<HashKVResponse>('Maintenance/HashKV', {})
  await server.terminate()
  const args = ['verify', `--data-dir=${dataDir}`, '-w', 'json']
  const verify = () => quorate(...args)
  const [log, store] = JSON.parse((await verify()).stdout) as Record<string, unknown>[]
  matches(t, log, { part: 'log', ok: true, segments: 1 })
  matches(t, store, { part: 'store', ok: true, revision: Number(header.revision), hashKv: hash, members: 1 })

  await t.test(
    "run by root, it gives all files to the server's user",
    { skip: process.getuid?.() !== 0 && 'needs root' },
    async (t) => {
      const storeDir = join(dataDir, 'member/store')
      const files = (): string[] => readdirSync(storeDir).map((name) => join(storeDir, name))
      for (const path of [storeDir, ...files()]) chownSync(path, OTHER_USER, OTHER_USER)
      await verify()
      t.same([...new Set(files().map((path) => statSync(path).uid))], [OTHER_USER])
    },
  )

  const segment = join(dataDir, 'member/wal/0000000000000000-0000000000000000.wal')
  // Only its head is written again: the file has 64 MB.
  const head = readFileSync(segment).subarray(0, 2003)
  writeFileSync(segment, Buffer.from(head).fill(0x55, 2000), { flag: 'r+' })
  const damaged = await attempt(...args)
  t.equal(damaged.code, 1)
  t.match(damaged.stdout, /"part":"log","ok":false,"problem":".*0000\.wal: .* at offset/)
  writeFileSync(segment, head, { flag: 'r+' })
  await verify()
})
