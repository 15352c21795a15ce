// Ends of the process: by signals at every stage, and by failures of the disk.
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { status } from '@grpc/grpc-js'
import t from 'tap'
import { matches, rejects } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { GrpcClient, type Outcome } from '../../support/grpc-client.ts'
import { isListening, freePort } from '../../support/ports.ts'
import { LONG_REQUEST_TIMEOUT } from '../../support/server.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { PACKAGE, programWith } from '../../support/program.ts'

const KEY = Buffer.from('k')
const PUTS = 200

/** Returns the environment of a server whose writes to files wait while the file `flag` exists. */
const withHeldDisk = (flag: string): Record<string, string> => {
  writeFileSync(
    `${flag}.cjs`,
    `const fs = require('node:fs')
    const { write } = fs
    fs.write = (fd, ...rest) =>
      fd > 2 && fs.existsSync(${JSON.stringify(flag)}) ? setTimeout(fs.write, 5, fd, ...rest) : write(fd, ...rest)
    require('node:module').syncBuiltinESMExports()`,
  )
  return { ...cleanEnvironment(), NODE_OPTIONS: `--require ${JSON.stringify(`${flag}.cjs`)}` }
}

t.test('open watches and keep-alive streams do not delay a stop, and pending puts complete', async (t) => {
  const workbench = new Workbench(t)
  const held = join(workbench.directory(), 'held')
  const server = await workbench.start('quorate', {
    flags: LONG_REQUEST_TIMEOUT,
    command: PACKAGE,
    env: withHeldDisk(held),
  })
  const client = workbench.own(new GrpcClient(server.endpoint))
  const watches = Array.from({ length: 100 }, () => client.stream<{ created: boolean }>('Watch/Watch'))
  for (const watch of watches) watch.send({ create_request: { key: KEY } })
  for (const watch of watches) t.equal((await watch.next())?.created, true)
  const lease = client.stream('Lease/LeaseKeepAlive')
  lease.send({ ID: '5' })
  await lease.next()
  writeFileSync(held, '')
  const put = { key: Buffer.from('not watched'), value: KEY }
  const puts = Array.from({ length: PUTS }, () => client.attempt('KV/Put', put, { timeoutMs: HANG_MS }))
  const metrics = async (): Promise<string> => (await fetch(`${server.url}/metrics`)).text()
  await waitFor('pending puts', async () => (await metrics()).includes(`\netcd_server_proposals_pending ${PUTS}\n`))
  // A stop that waits for its clients takes the request timeout, and is killed long before.
  const exiting = server.terminate()
  await waitFor('begin of the stop', () => server.log.includes('"closing etcd server"'))
  rmSync(held)
  const exit = await exiting
  t.same(exit, { code: null, signal: 'SIGTERM' }, 'the signal is raised again')
  for (const watch of watches) await rejects(t, watch.next(), { code: status.UNAVAILABLE })
  t.same(
    (await Promise.all(puts)).filter(({ ok }) => !ok),
    [],
    'every pending put succeeds',
  )
  t.match(server.log, /"received signal; shutting down"[^]*"closing etcd server"[^]*"closed etcd server"/)
  t.notMatch(server.log, /"level":"(error|fatal)"/)
  await server.restart()
  const again = workbench.own(new GrpcClient(server.endpoint))
  matches(t, await again.call('KV/Range', { key: put.key }), { kvs: [{ version: String(PUTS) }] }, 'and is durable')
})

t.test('before the member is ready, a signal stops the process cleanly', async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  // The first process has the store open, so the second one waits forever.
  await workbench.start('quorate', { dataDir })
  const [client, peer] = [await freePort(), await freePort()]
  const child = workbench.spawn(
    ...programWith([
      ...['--data-dir', dataDir],
      ...[
        '--listen-client-urls',
        `http://127.0.0.1:${client}`,
        '--advertise-client-urls',
        `http://127.0.0.1:${client}`,
      ],
      ...['--listen-peer-urls', `http://127.0.0.1:${peer}`],
    ]),
  )
  await waitFor('the start line', () => child.stderr.includes('"starting an etcd server"'))
  await waitFor('the client port', () => isListening(client))
  t.same(await child.terminate(), { code: null, signal: 'SIGTERM' })
  t.match(child.stderr, /received signal.*closed etcd server/s)
})

const hasPrlimit = spawnSync('prlimit', ['--version']).status === 0

t.test(
  'when the disk is full, no write is acknowledged and the process exits with one fatal line',
  { skip: hasPrlimit ? false : 'no prlimit' },
  async (t) => {
    const workbench = new Workbench(t)
    const server = await workbench.start('quorate', { flags: ['--backend-batch-interval=1h'] })
    const client = workbench.own(new GrpcClient(server.endpoint))
    await client.call('KV/Put', { key: KEY, value: Buffer.from('before') })
    // Makes every write to a file beyond its first bytes fail from now on.
    t.equal(spawnSync('prlimit', ['--pid', String(server.pid), '--fsize=64:64']).status, 0)
    const outcomes: Outcome<unknown>[] = await Promise.all(
      Array.from({ length: 50 }, (_, i) => client.attempt('KV/Put', { key: Buffer.from(`lost ${i}`), value: KEY })),
    )
    t.same(await within('the end', HANG_MS, server.exited), { code: 1, signal: null })
    const acknowledged = outcomes.filter(({ ok }) => ok)
    t.same(acknowledged, [])
    const fatal = server.log.split('\n').filter((line) => line.includes('"level":"fatal"'))
    t.equal(fatal.length, 1)
    t.match(fatal[0], /"msg":"fatal error; shutting down"/)
    // The log, a value file or the catalogue may be written first.
    const error = (JSON.parse(fatal[0]!) as { error: string }).error
    t.match(error, /file too large/i)
    t.match(error, /member\/(wal|store)\//)
    await server.restart()
    const again = workbench.own(new GrpcClient(server.endpoint))
    const found = await again.call<{ kvs: { value: Buffer }[]; count: string }>('KV/Range', {
      key: Buffer.from('\0'),
      range_end: Buffer.from('\0'),
    })
    t.equal(found.count, '1')
    t.equal(found.kvs[0]?.value.toString(), 'before')
  },
)
