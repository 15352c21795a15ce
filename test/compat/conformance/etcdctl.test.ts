// Compares output and exit codes of real etcdctl with etcd 3.7 and with quorate.
//
//   TOPIC=watch                  only topics whose name contains the word
//   QUORATE_SUBJECT=reference    real etcd on both sides: tests the suite itself
//
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import { mkdirSync } from 'node:fs'
import t, { type Test } from 'tap'
import { etcdctl, type EtcdctlVersion } from '../../support/etcdctl.ts'
import { QUICK_START } from '../../support/reference-etcd.ts'
import { missing } from '../../support/repository.ts'
import { type Server, subjectKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { deliberateDifferences } from './allowed-differences.ts'
import { compareSteps, partyDirectory, Party, storageVersionSet } from './runner.ts'
import type { Topic } from './step.ts'
import { topics } from './topics/index.ts'

const DEFAULT_CLIENTS: readonly EtcdctlVersion[] = ['3.7']

const statusOf = async ({ url }: Server): Promise<object> =>
  (await (await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })).json()) as object

let compared = 0
const used = new Map<string, number>()

type Servers = Record<'reference' | 'subject', Server>

async function startServers(workbench: Workbench, flags: readonly string[] = []): Promise<Servers> {
  const servers = await workbench.startBoth({ version: '3.7', flags: [...QUICK_START, ...flags] })
  await Promise.all(Object.values(servers).map((server) => storageVersionSet(() => statusOf(server))))
  return servers
}

async function withoutKeys(servers: Servers): Promise<Servers> {
  for (const { endpoint } of Object.values(servers)) {
    const { code, stderr } = await etcdctl(endpoint, ['del', '', '--prefix'])
    if (code !== 0) throw new Error(stderr)
  }
  return servers
}

/** Adds a test for each client of the topic. */
function testTopic(t: Test, topic: Topic, serversFor: (workbench: Workbench) => Promise<Servers>): void {
  const { name, steps, clients = DEFAULT_CLIENTS } = topic
  for (const version of clients) {
    const skip = missing(`etcdctl ${version}`)
    t.test(`${name} (etcdctl ${version})`, { skip }, async (t) => {
      const workbench = new Workbench(t)
      const servers = await serversFor(workbench)
      const directory = workbench.directory()
      const party = (side: keyof Servers): Party => {
        const own = partyDirectory(directory, side)
        mkdirSync(own)
        return new Party(servers[side], version, own)
      }
      const translated = subjectKind === 'quorate'
      for await (const step of compareSteps(steps, party('reference'), party('subject'), translated)) {
        compared++
        for (const { what } of step.used) used.set(what, (used.get(what) ?? 0) + 1)
        t.same(step.found, step.expected, `etcdctl ${step.title}`)
      }
    })
  }
}

const wanted = topics.filter(({ name }) => name.includes(process.env.TOPIC ?? ''))
const sharing = wanted.filter(({ sharesServers }) => sharesServers === true)

if (sharing.length > 0) {
  t.test('topics on shared servers', async (t) => {
    const servers = await startServers(new Workbench(t))
    for (const topic of sharing) testTopic(t, topic, () => withoutKeys(servers))
  })
}
for (const topic of wanted) {
  if (!sharing.includes(topic)) testTopic(t, topic, (workbench) => startServers(workbench, topic.flags))
}

t.teardown(() => {
  for (const { what, why } of deliberateDifferences) {
    if (used.has(what)) console.log(`# note: allowed difference (${used.get(what)} times): ${what}, since ${why}`)
  }
  console.log(`# note: ${compared} steps compared, subject ${subjectKind}`)
})
