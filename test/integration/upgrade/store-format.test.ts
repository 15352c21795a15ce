// The last release of store format 2 must refuse a store of format 3, and must not take it for a corrupt one.
import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { crc32c } from '@node-rs/crc32'
import t from 'tap'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { BUCKETS } from '#src/env/index.ts'
import { isLevelFile, openLevelCopy } from '#src/storage/leveldb/index.ts'
import { matches, rejects } from '#support/match.ts'
import { linkNamed } from '../../support/own-etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { Workbench } from '../../support/workbench.ts'
import { keysFlag } from '../encryption/secrets.ts'
import { buildRelease, cannotBuild } from './build-release.ts'
import { REFUSED_RELEASE } from './releases.ts'

const REFUSAL = /the store has format 3 of a later release/

/** Returns all files, but the rows in place of LevelDB's, which it rewrites whenever it is opened. */
async function contentOf(dataDir: string): Promise<string[]> {
  const content = (readdirSync(dataDir, { recursive: true }) as string[])
    .filter((name) => !isLevelFile(name.replace('member/store/', '')))
    .map((name) => join(dataDir, name))
    .map((path) => (statSync(path).isFile() ? `${path} ${crc32c(readFileSync(path))}` : path))
  const level = await openLevelCopy(join(dataDir, 'member/store'))
  for (const bucket of BUCKETS) {
    for await (const slice of level.scan(bucket, EMPTY_BYTES, undefined))
      content.push(...slice.map(({ key, value }) => `${bucket} ${Buffer.concat([key, value]).toString('hex')}`))
  }
  await level.close()
  return content.sort()
}

const skip = cannotBuild(REFUSED_RELEASE)

for (const isEncrypted of [false, true]) {
  t.test(`0.11.0 refuses an upgraded store (encrypted: ${isEncrypted})`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const released = buildRelease(REFUSED_RELEASE, workbench.directory())
    const flags = isEncrypted ? [keysFlag(workbench.directory(), 'a')] : []
    const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, mainPaths: [released], flags })
    const member = cluster.member('m1')
    const { dataDir } = member
    const run = (command: string, program?: [string, string]) =>
      quorateCommand(workbench, [command, '--data-dir', dataDir, ...flags], {}, program)
    await member.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.from('v') })
    await member.terminate()
    matches(t, await run('verify'), { code: 0 })
    matches(t, await run('defrag', [process.execPath, linkNamed(workbench, 'etcdutl')]), { code: 0 })
    matches(t, await run('verify', [process.execPath, released]), { code: 0 }, 'offline commands keep the format')

    await member.start({ mainPath: undefined })
    t.match(member.log, /upgraded the store/)
    await member.terminate()
    const before = await contentOf(dataDir)
    await rejects(t, member.start({ mainPath: released }), REFUSAL)
    const { stdout, stderr } = await run('verify', [process.execPath, released])
    matches(t, stdout + stderr, REFUSAL)
    t.same(await contentOf(dataDir), before)

    await member.start({ mainPath: undefined })
    matches(t, await member.client.call('KV/Range', { key: Buffer.from('k') }), { kvs: [{ value: Buffer.from('v') }] })
  })
}
