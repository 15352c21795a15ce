// `quorate du` on a member, on its snapshot and on real etcd, and what each user may see of du, history and top.
import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { containing, matches } from '#support/match.ts'
import type { EtcdClient } from '#src/connect.ts'
import { freePort } from '../../support/ports.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { AUTH_FLAGS, type Du, Operator, type UsageRow, enableUsers, fill } from './support.ts'

/** Writes the same history to any server. */
async function writeHistory(client: EtcdClient): Promise<void> {
  const random = seededRandom()
  const lease = await client.lease(600, { keepAlive: false })
  await fill(client, 128, (i) => `/bulk/${i % 3}/${i}`, 'v'.repeat(5000))
  for (let i = 0; i < 300; i++) {
    const key = `${random.pick(['/a/', '/a/b/', '/c/d/e/', ''])}${random.below(20)}`
    if (random.chance(15)) await client.delete(key)
    else await client.put(key, random.bytes(random.below(300)), random.chance(20) ? { lease } : {})
    if (i === 100) await client.compact((await client.cluster.status()).revision - 10)
  }
}

t.test('a snapshot gives the figures of its member, and a compaction frees what was predicted', async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  await writeHistory(client)
  await fill(client, 128, (i) => `/bulk/${i % 3}/${i}`, 'w')
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)
  for (const args of [['--depth=3'], ['/a', '--limit=2']])
    t.strictSame(await operator.json('du', '--snapshot', file, ...args), {
      ...(await operator.json<Du>('du', ...args)),
      source: 'snapshot',
    })

  const { reclaimableBytes } = await operator.json<Du>('du')
  const before = await client.cluster.status()
  await client.compact(before.revision)
  await client.cluster.defragment()
  const freed = before.usedBytes - (await client.cluster.status()).usedBytes
  t.ok(Math.abs(freed - reclaimableBytes!) < 0.02 * freed, `${freed}, ${reclaimableBytes}`)
  matches(t, await operator.json('du'), {
    reclaimableBytes: 0,
    total: { historyBytes: 0 },
    mostRevisedKeys: [],
  })

  truncateSync(file, 30_000)
  matches(t, await operator.attempt('du', '--snapshot', file), {
    code: 1,
    stdout: /^$/,
    stderr: /^Error: .*snapshot\.db.*\n$/,
  })
})

t.test('the rows add up to the total, also with keys that have no slash', async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('quorate')).endpoint)
  const client = await operator.connect()
  await fill(client, 500, (i) => `session:${i}`, 'v'.repeat(100))
  await fill(client, 70, (i) => `plain${i}`, 'v')
  await fill(client, 12, (i) => `/config/${i % 4 === 0 ? '' : `${i % 4}/`}${i}`, 'v')
  await client.put(Buffer.from('/config/\xff/a', 'latin1'), 'v')
  await client.delete('plain0')
  t.match(
    await operator.run('du'),
    / 500 +0 {2}session:\n.* 13 +0 {2}\/config\/\n(?:.* {4}\/config\/.+\n){4}.* 3 +0 {4}\(other keys\)\n.* 69 +0 {2}\(other keys\)\n\n/,
  )
  for (const flag of ['--depth=0', '--depth=2', '--limit=1', '--limit=3']) {
    const { total, prefixes, otherKeys } = await operator.json<Du>('du', flag)
    const isLeaf = (row: UsageRow): boolean => !prefixes.some((one) => one !== row && one.name.startsWith(row.name))
    const rows = [...prefixes.filter(isLeaf), ...otherKeys]
    for (const figure of ['keys', 'liveBytes', 'historyBytes'] as const)
      t.equal(
        rows.reduce((sum, row) => sum + row[figure]!, 0),
        total[figure],
        `${flag} ${figure}`,
      )
  }
})

t.test('on etcd it reads all pages, and says what it cannot know', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const operator = new Operator(workbench, (await workbench.start('reference')).endpoint)
  const client = await operator.connect()
  await writeHistory(client)
  const file = join(workbench.directory(), 'snapshot.db')
  await operator.run('snapshot', 'save', file)
  const [read, stored] = [
    await operator.json<Du>('du', '--limit=99'),
    await operator.json<Du>('du', '--limit=99', '--snapshot', file),
  ]
  const live = (rows: readonly UsageRow[]) =>
    rows
      .filter(({ keys }) => keys > 0)
      .map(({ name, keys, liveBytes, leasedKeys }) => ({ name, keys, liveBytes, leasedKeys }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  t.strictSame(
    [[read.total], live(read.prefixes), live(read.largestKeys)],
    [[stored.total], stored.prefixes, stored.largestKeys].map(live),
  )
  t.same([read.source, read.reclaimableBytes, read.mostRevisedKeys], ['reads', undefined, undefined])
  t.match(await operator.run('du'), /does not report history[^]* \? +128 +0 {2}\/bulk\/\n/)
  for (const args of [
    ['top', '--once'],
    ['history', 'k'],
    ['undelete', 'k'],
  ])
    matches(t, await operator.attempt(...args), { code: 1, stderr: /needs a member of quorate/ })

  const { revision } = await client.deletePrefix('/bulk/')
  t.match(
    await operator.run('undelete', '--prefix', '/bulk/', `--to-revision=${revision - 1}`, '--apply'),
    /Restored 128 keys/,
  )
})

t.test('users see only what they may read, and top needs root', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate', { flags: AUTH_FLAGS })
  const anonymous = new Operator(workbench, server.endpoint)
  const client = await anonymous.connect()
  for (const key of [
    '/app/a/1',
    '/app/a/gone',
    '/app/secret/1',
    '/app/secret/gone',
    '/secret/1',
    '/secret/one',
    '/write/secret',
  ])
    await client.put(key, 'v')
  for (const key of ['/app/a/gone', '/app/secret/gone']) await client.delete(key)
  await enableUsers(client, { narrow: ['/app/a/'], nobody: [] })
  const root = anonymous.as('root')
  const { auth } = await root.connect()
  await auth.allowPrefix('narrow', 'write', '/write/')
  await auth.allow('narrow', 'read', '/secret/1')
  const narrow = anonymous.as('narrow')

  const du = await narrow.json<Du>('du', '--depth=9')
  matches(t, du, { partial: true, total: { keys: 2, revisions: 4 } })
  const names = [...du.prefixes, ...du.largestKeys, ...du.mostRevisedKeys!].map(({ name }) => name)
  t.same(names.sort(), ['/app/', '/app/a/', '/app/a/1', '/app/a/gone', '/secret/', '/secret/1'])
  t.match(await narrow.run('du'), /Only keys that you may read/)
  t.same(await narrow.json('du', '/app/a/'), await root.json('du', '/app/a/'))
  t.match(await narrow.run('undelete', '--prefix', '', '--apply'), /^restore \/app\/a\/gone .*\nRestored 1 key/)
  t.match(await narrow.run('history', '/secret/1'), /created/)

  for (const args of [
    ['du', '/app/secret/'],
    ['du', '/write/'],
    ['history', '/secret/one'],
    ['history', '/write/secret'],
    ['undelete', '/app/secret/gone'],
    ['top', '--once'],
  ])
    matches(t, await narrow.attempt(...args), { code: 1, stdout: /^$/, stderr: /permission denied/ }, args.join(' '))
  matches(t, await anonymous.as('nobody').attempt('du'), { code: 1, stderr: /permission denied/ })
  for (const path of ['usage', 'keys', 'history', 'activity']) {
    for (const [token, error] of [
      ['', /user name is empty/],
      ['forged.1', /invalid auth token/],
    ] as const) {
      const response = await fetch(`${server.url}/v3/quorate/${path}`, {
        method: 'POST',
        headers: token ? { authorization: token } : {},
        body: '{"key":"YQ=="}',
      })
      matches(t, await response.text(), error, path)
    }
  }
  t.match(await root.run('top', '--once'), containing('narrow@127.0.0.1'))
})

t.test('through a gRPC proxy, du reads the pages and top finds the members', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const address = `127.0.0.1:${await freePort()}`
  const direct = new Operator(workbench, server.endpoint)
  direct.spawn([
    'grpc-proxy',
    'start',
    `--endpoints=${server.endpoint}`,
    `--listen-addr=${address}`,
    '--advertise-client-url=',
  ])
  await direct.run('put', '/a/b', 'v')
  const proxied = new Operator(workbench, address)
  matches(t, await proxied.json('du'), { source: 'reads', total: { keys: 1 } })
  t.match(await proxied.run('top', '--once'), /^1 of 1 member/)
})
