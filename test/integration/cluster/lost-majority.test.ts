// Two of three members are lost with their data: the third continues alone with --force-new-cluster, and the cluster
// grows to three again. Real etcd is recovered in the same way (docs/operating/lost-majority.md).
//
// Needs: etcd, etcdctl, etcdutl
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { SLOW_ELECTIONS, type ClusterMember } from '../../support/cluster.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { subjectKind } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.jobs = 2

const run = promisify(execFile)

const put = (member: ClusterMember, name: string): Promise<unknown> =>
  member.client.call('KV/Put', { key: Buffer.from(name), value: Buffer.from('x') })

const keysOf = async (member: ClusterMember): Promise<string[]> => {
  const everything = { key: Buffer.from([0]), range_end: Buffer.from([0]) }
  const { kvs } = await member.client.call<RangeResponse>('KV/Range', everything)
  return kvs.map(({ key }) => key.toString())
}

const membersOf = async (member: ClusterMember): Promise<string[]> => {
  const { members } = await member.client.call<{ members: { name: string }[] }>('Cluster/MemberList')
  return members.map(({ name }) => name).sort()
}

for (const kind of new Set([subjectKind, 'reference'] as const)) {
  t.test(`recovers from a lost majority with ${kind}`, async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.startCluster({ kind, size: 3, flags: SLOW_ELECTIONS })
    const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    await cluster.lead(m1)
    await put(m1, 'acknowledged')
    await Promise.all([m2.kill(), m3.kill()])
    const unanswered = put(m1, 'unanswered').then(
      () => false,
      () => true,
    )
    const metrics = async (): Promise<string> => (await fetch(`${m1.clientUrl}/metrics`)).text()
    await waitFor('the proposal', async () => (await metrics()).includes('\netcd_server_proposals_pending 1\n'))
    const dirs = [m2, m3].flatMap(({ dataDir }) => ['--data-dir', dataDir])
    const verified = await run(process.execPath, [join(repositoryRoot, 'bin/quorate.js'), 'verify', ...dirs])
    t.match(verified.stdout, /^.*m2: log: ok .*lastTerm \d+[^]*^.*m3: log: ok [^]*^keep .*m[23].* furthest\n$/m)
    for (const lost of [m2, m3]) lost.wipe()
    t.ok(await unanswered, 'a put without a quorum fails')
    await m1.kill()

    await m1.start({ extra: ['--force-new-cluster'] })
    t.same(await membersOf(m1), ['m1'])
    // It is unknown what the lost members had acknowledged: quorate keeps everything, etcd what it knows to be
    // committed.
    const kept = kind === 'reference' ? ['acknowledged'] : ['acknowledged', 'unanswered']
    t.same(await keysOf(m1), kept)
    await put(m1, 'alone')
    await m1.terminate()

    await m1.start({ extra: [] })
    t.same(await membersOf(m1), ['m1'], 'the log says so, not the flag')
    t.same(await keysOf(m1), [...kept, 'alone'].sort())

    const m4 = await cluster.join(m1, [m1])
    const m5 = await cluster.join(m1, [m1, m4])
    await put(m5, 'three')
    // The linearizable read comes first: a follower lists the members from its own state, which may lag.
    t.same(await keysOf(m4), [...kept, 'alone', 'three'].sort())
    t.same(await membersOf(m4), ['m1', 'm4', 'm5'])
  })
}
