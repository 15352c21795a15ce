// With --quorate-redirect-clients, real clients outlast the loss of the quorum, and none of them spins meanwhile.
//
// Runs: release
import { Etcd3 } from 'etcd3'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { connect } from '#src/index.ts'
import { Caller, PATIENT } from '../../integration/proxy/support.ts'
import { type Child, cleanEnvironment } from '../../support/child.ts'
import { findTool, missing, repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const KEY = 'watched'
const PYTHON = '/usr/bin/python3'
const GO_VERSIONS = ['3.5', '3.6', '3.7']
/** Upper bound of the refusals of one call or stream. Its pause allows 17 a second. */
const REFUSALS_PER_SECOND_MAX = 20
const source = (name: string): string => join(repositoryRoot, 'test/compat/clients', name)

const workbench = new Workbench(t)
const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags: ['--quorate-redirect-clients'] })
const [survivor, ...others] = cluster.members as [(typeof cluster.members)[0], ...typeof cluster.members]
const urls = cluster.members.map(({ clientUrl }) => clientUrl)
const writer = workbench.own(new Caller(survivor.endpoint))

const spawn = (path: string, ...args: string[]): Child => workbench.spawn(path, args, { env: cleanEnvironment() })
const etcdctl = (version: string, ...args: string[]): Child =>
  spawn(findTool('etcdctl', version)!, `--endpoints=${survivor.endpoint}`, '--command-timeout=120s', ...args)
const outputOf = (child: Child) => (): string => child.stdout

/** Each client watches the key. It writes once for each value, and then reports it. */
const CLIENTS: Record<string, { skip: string | false; open(): Promise<() => string> | (() => string) }> = {
  Python: {
    skip: spawnSync(PYTHON, ['-c', 'import etcd3']).status !== 0 && 'python3-etcd3 is missing',
    open: () => outputOf(spawn(PYTHON, source('quorum_loss.py'), survivor.endpoint, KEY)),
  },
  Java: {
    skip: missing('jetcd'),
    open: () => {
      const jars = join(repositoryRoot, '.reference/jetcd/*')
      return outputOf(spawn(findTool('java')!, '-cp', jars, source('QuorumLoss.java'), urls.join(), KEY))
    },
  },
  "npm's etcd3": {
    skip: false,
    async open() {
      const client = workbench.own(new Etcd3({ hosts: survivor.endpoint }))
      const watcher = await client.watch().key(KEY).create()
      workbench.own({ close: () => watcher.cancel() })
      let seen = ''
      watcher.on('put', ({ value }) =>
        client
          .put('echo')
          .value(value)
          .then(() => (seen += `${value.toString()}\n`)),
      )
      return () => seen
    },
  },
  'our client': {
    skip: false,
    async open() {
      const client = workbench.own(await connect({ endpoints: urls }))
      let seen = ''
      const follow = async (): Promise<void> => {
        for await (const event of client.watch(KEY)) {
          await client.put('echo', '')
          seen += `${event.value}\n`
        }
      }
      follow().catch((error: unknown) => (seen += String(error)))
      return () => seen
    },
  },
}

const redirected = async (): Promise<number> => {
  const page = await (await fetch(`${survivor.clientUrl}/metrics`)).text()
  return Number(/^quorate_redirected_calls_total (\d+)$/m.exec(page)![1])
}

const seenBy = new Map<string, () => string>()
for (const [name, client] of Object.entries(CLIENTS)) if (!client.skip) seenBy.set(name, await client.open())
await waitFor(
  'all watches',
  () => writer.put(KEY, 'before', PATIENT).then(() => [...seenBy.values()].every((seen) => seen().includes('before'))),
  { ...PATIENT, intervalMs: 500 },
)
const versions = GO_VERSIONS.filter((version) => !missing(`etcdctl ${version}`))
const keepers: Child[] = []
for (const version of versions) {
  const grant = etcdctl(version, 'lease', 'grant', '600')
  await grant.exited
  const keeper = etcdctl(version, 'lease', 'keep-alive', grant.stdout.split(' ')[1]!)
  await waitFor('a renewal', () => keeper.stdout.includes('keepalived'), PATIENT)
  keepers.push(keeper)
}

for (const member of others) member.pause()
await waitFor('the isolation', () => survivor.log.includes('cannot reach a quorum; redirecting clients'), PATIENT)
const beganMs = performance.now()
const puts = versions.map((version) => etcdctl(version, 'put', `by ${version}`, 'v'))
for (const put of puts) await waitFor('a repeated put', () => put.stderr.includes('no connection available'), PATIENT)
await delay(1000)
const perSecond = (1000 * (await redirected())) / (performance.now() - beganMs)
for (const member of others) member.resume()
await waitFor('the quorum', () => survivor.log.includes('no longer redirecting clients'), PATIENT)
await waitFor('a put', () => writer.put(KEY, 'after', PATIENT).catch(() => false), PATIENT)

t.ok(perSecond <= 2 * versions.length * REFUSALS_PER_SECOND_MAX, `${Math.round(perSecond)} refusals a second`)
for (const version of GO_VERSIONS) {
  await t.test(`Go ${version}`, { skip: missing(`etcdctl ${version}`) }, async (t) => {
    const i = versions.indexOf(version)
    t.equal((await puts[i]!.exited).code, 0, 'repeats its put until the quorum is back', { stderr: puts[i]!.stderr })
    const get = etcdctl(version, 'get', `by ${version}`, '-w', 'fields')
    await get.exited
    t.match(get.stdout, /"Version" : 1\n/, 'which is applied once')
    t.ok(keepers[i]!.running, 'keeps its lease')
  })
}
for (const [name, { skip }] of Object.entries(CLIENTS)) {
  await t.test(name, { skip }, async (t) => {
    const seen = seenBy.get(name)!
    await t.resolves(
      waitFor('the event', () => seen().includes('after'), PATIENT),
      'watches and writes again',
    )
  })
}
