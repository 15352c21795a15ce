// Commands on the data directory of a stopped member leave its store as it is, so that its release still opens it.
import { readFileSync, readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { EMPTY_BYTES } from '#src/base/index.ts'
import { BUCKETS } from '#src/env/index.ts'
import { LevelBackend } from '#src/storage/leveldb/index.ts'
import { matches } from '#support/match.ts'
import { keysFlag } from '../encryption/secrets.ts'
import { frequentCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { RELEASES } from '../upgrade/releases.ts'
import { SAMPLES_DIRECTORY, unpack } from '../upgrade/samples.ts'

/** Returns all rows of the store's LevelDB, whose files change when it is opened, and the store's other files. */
const contentOf = async (dataDir: string): Promise<string[]> => {
  const directory = join(dataDir, 'member/store')
  const content = readdirSync(directory)
    .filter((name) => !/^(?:CURRENT|LOCK|LOG|LOG\.old|MANIFEST-\d+|\d+\.(?:log|ldb))$/.test(name))
    .map((name) => `${name} ${readFileSync(join(directory, name), 'base64')}`)
  const level = await LevelBackend.open(directory)
  for (const bucket of BUCKETS) {
    for await (const slice of level.scan(bucket, EMPTY_BYTES, undefined)) {
      for (const { key, value } of slice) content.push(`${bucket} ${Buffer.concat([key, value]).toString('base64')}`)
    }
  }
  await level.close()
  return content
}

/** Runs every command that takes a data directory or its files. Returns the exit codes by command. */
const runAll = async (workbench: Workbench, dataDir: string): Promise<Record<string, number | null>> => {
  const [database, out] = [join(dataDir, 'member/snap/db'), workbench.directory()]
  const commands = {
    verify: ['verify', '--data-dir', dataDir],
    save: ['snapshot', 'save', '--data-dir', dataDir],
    status: ['snapshot', 'status', database],
    restore: ['snapshot', 'restore', database, '--skip-hash-check', '--data-dir', join(out, 'restored')],
    decrypt: ['decrypt', dataDir, join(out, 'plain'), '--data-dir', dataDir, keysFlag(out, 'a')],
  }
  const codes: Record<string, number | null> = {}
  for (const [name, args] of Object.entries(commands)) codes[name] = (await frequentCommand(workbench, args)).code
  return codes
}

for (const sample of readdirSync(SAMPLES_DIRECTORY).filter((name) => name.startsWith('data-'))) {
  t.test(`the store of ${sample} stays unchanged`, { skip: missing('tar') }, async (t) => {
    const workbench = new Workbench(t)
    const dataDir = unpack(sample, workbench.directory())
    const before = await contentOf(dataDir)
    const code = sample.includes('encrypted') ? 1 : 0
    t.same(await runAll(workbench, dataDir), { verify: code, save: code, status: code, restore: code, decrypt: 1 })
    const after = await contentOf(dataDir)
    t.ok(before.join() === after.join(), `${before.length} rows and files, now ${after.length}`)
  })
}

const { commit, stored } = RELEASES[0]!
t.test(`etcd opens the directory of ${commit} after all commands`, { skip: missing('tar', 'etcd 3.7') }, async (t) => {
  const workbench = new Workbench(t)
  const member = (await workbench.makeCluster({ kind: 'quorate', size: 1 })).members[0]!
  renameSync(unpack(`data-${commit}.tar.br`, workbench.directory()), member.dataDir)
  await runAll(workbench, member.dataDir)
  await member.start({ kind: 'reference', version: '3.7' })
  const found = await member.client.call('Maintenance/HashKV', { revision: String(stored.revision) })
  matches(t, found, { hash: stored.hash })
})
