// Two instances with a witness in a bucket.
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { getFromMember } from '#src/net/index.ts'
import { deriveCertificates } from '#src/server/supervisor/certificates.ts'
import { BUCKET, ObjectStorage, missingObjectStorage } from '../../support/object-storage.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Fleet, type Platform, thisNode } from './fleet.ts'
import { BRIEF } from './scenario.ts'
import { NOT_LINUX, secret } from './scene.ts'

const skip = NOT_LINUX || missingObjectStorage()

t.test('one of two instances goes on writing when the other is killed', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const storage = await ObjectStorage.start(workbench)
  const cwd = workbench.directory()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(repositoryRoot, join(cwd, 'node_modules/quorate'))
  const node = thisNode(workbench, cwd)
  // The variables of the bucket go to the program, which has to pass them on to its member.
  const platform: Platform = {
    ...node,
    start: (args, env) => node.start(args, { ...storage.environment(cwd), ...env }),
  }
  const quorateWitness = `s3://${BUCKET}/service`
  const fleet = new Fleet(workbench, platform, { ...BRIEF.flags, secret, quorateWitness, isIdle: true })
  await fleet.start(...(await fleet.addPeers(2)))
  const killed = await fleet.raftLeader()
  const other = fleet.running.find((instance) => instance !== killed)!
  const detail = (): string => other.log
  const hasLogged = (text: string): boolean => other.events('log').some(({ msg }) => msg.startsWith(text))
  const { ca, client } = await deriveCertificates([secret], [])
  const isProtected = () =>
    getFromMember(`https://${fleet.peers[other.slot]}`, '/quorate/journal', HANG_MS, { ca, ...client }).then(
      ({ body }) => body.includes('"state":"protected"'),
    )
  await waitFor('the protection', isProtected, { detail, intervalMs: 250 })
  t.notOk(hasLogged('two members both have to run'))
  const before = await killed.ask('put', 'before')

  await killed.crash()
  const after = await waitFor('a write', () => other.ask('put', 'after').catch(() => undefined), { detail })
  t.ok(after > before)
  await waitFor('the claim', () => hasLogged('claimed the witness'), { detail })
})
