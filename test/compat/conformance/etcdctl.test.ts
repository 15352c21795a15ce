// Compares output and exit codes of real etcdctl with etcd 3.7 and with quorate.
//
//   TOPIC=watch                  only topics whose name contains the word
//   QUORATE_SUBJECT=reference    real etcd on both sides: tests the suite itself
//
// Runs: long
// Needs: etcd 3.7, etcdctl 3.7, etcdutl 3.7
import { mkdirSync } from 'node:fs'
import t from 'tap'
import type { EtcdctlVersion } from '../../support/etcdctl.js'
import { QUICK_START } from '../../support/reference-etcd.js'
import { missing } from '../../support/repository.js'
import { type Server, subjectKind } from '../../support/server.js'
import { Workbench } from '../../support/workbench.js'
import { deliberateDifferences } from './allowed-differences.js'
import { compareSteps, partyDirectory, Party, storageVersionSet } from './runner.js'
import { topics } from './topics/index.js'

const DEFAULT_CLIENTS: readonly EtcdctlVersion[] = ['3.7']

const statusOf = async ({ url }: Server): Promise<object> =>
  (await (await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })).json()) as object

let compared = 0
const used = new Map<string, number>()

for (const { name, steps, clients = DEFAULT_CLIENTS, flags = [] } of topics) {
  if (!name.includes(process.env.TOPIC ?? '')) continue
  for (const version of clients) {
    const skip = missing(`etcdctl ${version}`)
    t.test(`${name} (etcdctl ${version})`, { skip }, async (t) => {
      const workbench = new Workbench(t)
      const servers = await workbench.startBoth({ version: '3.7', flags: [...QUICK_START, ...flags] })
      await Promise.all(Object.values(servers).map((server) => storageVersionSet(() => statusOf(server))))
      const directory = workbench.directory()
      const party = (side: 'reference' | 'subject'): Party => {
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

t.teardown(() => {
  for (const { what, why } of deliberateDifferences) {
    if (used.has(what)) console.log(`# note: allowed difference (${used.get(what)} times): ${what}, since ${why}`)
  }
  console.log(`# note: ${compared} steps compared, subject ${subjectKind}`)
})
