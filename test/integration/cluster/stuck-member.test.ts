// A follower that answers heartbeats and stores nothing, as seen by everything that lets another member stop:
// `quorate status`, `quorate leave`, the status page, and the readiness on which the chart's checks rest.
import { execFileSync } from 'node:child_process'
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { GatewayClient } from '#src/api/ui/gateway.ts'
import { PageModelLoader } from '#src/api/ui/page-model.ts'
import { problemsOf } from '#src/api/ui/problems.ts'
import { containing, matches } from '#support/match.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const PATIENT = ['--dial-timeout=10s', '--command-timeout=60s']
/** The member may or may not have noticed the stall by then. */
const CAUSE = '(it lacks \\d+ entr|disk stalled: )'

/** On a signal, every thread that does file I/O blocks until the pipe has a writer. */
const stallScript = (pipe: string): string => `process.on('SIGWINCH', () => {
  for (let i = 0; i < 64; i++) require('node:fs').open(${JSON.stringify(pipe)}, 'r', () => {})
  require('node:fs').writeFileSync(${JSON.stringify(`${pipe}.held`)}, '')
})`

/** Restarts the member with a disk that can be held. */
async function diskOf(t: Test, workbench: Workbench, member: ClusterMember) {
  const directory = workbench.directory()
  const [pipe, script] = [join(directory, 'pipe'), join(directory, 'stall.cjs')]
  execFileSync('mkfifo', [pipe])
  writeFileSync(script, stallScript(pipe))
  await member.terminate()
  await member.start({ command: [process.execPath, '--require', script, join(repositoryRoot, 'bin/quorate.js')] })
  return {
    hold: async (): Promise<void> => {
      member.signal('SIGWINCH')
      await waitFor('the stall', () => existsSync(`${pipe}.held`))
    },
    release: (): void => {
      const writer = openSync(pipe, 'r+')
      t.teardown(() => closeSync(writer))
    },
  }
}

const { fetch } = globalThis
const polling = { intervalMs: 1000, timeoutMs: HANG_MS }

/** Runs the page's observer as in a browser that has opened it at this member. */
function observerAt({ clientUrl }: ClusterMember): PageModelLoader {
  // Compressing the metrics needs one of the threads that this test holds.
  const headers = { 'Accept-Encoding': 'identity' }
  const location = new URL(`${clientUrl}/ui`)
  if (!('navigator' in globalThis)) Object.assign(globalThis, { navigator: { onLine: true } })
  Object.assign(globalThis, {
    location,
    fetch: (url: string, init?: RequestInit) => fetch(new URL(url, location), { headers, ...init }),
  })
  return new PageModelLoader(new GatewayClient())
}

t.test('a follower that lacks one entry lets no other voter go until it has stored it', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags: STEADY_LEADER })
  const [m1, m2, m3] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const disk = await diskOf(t, workbench, m3)
  await cluster.lead(m1)
  const run = (command: string) => quorateCommand(workbench, [command, ...PATIENT, `--endpoints=${m2.endpoint}`])
  const loader = observerAt(m2)
  /** Returns the page's problems that name m3; undefined if a request of the page has timed out. */
  const page = async (): Promise<string | undefined> => {
    const model = await loader.observe()
    if (model.lost !== undefined || model.members.some(({ status }) => status === undefined)) return undefined
    return problemsOf(model)
      .flatMap(({ title, advice }) => (title.includes('m3') ? advice : []))
      .join()
  }

  await disk.hold()
  await m1.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.alloc(200_000) })
  const warning = new RegExp(`m3: ${CAUSE}.* Losing another voting member stops all writes`)
  const [status, leave, readiness] = await Promise.all([
    run('status'),
    run('leave'),
    fetch(`${m3.clientUrl}/readyz`),
    t.resolves(waitFor('a warning on the page', async () => warning.test((await page()) ?? ''), polling)),
  ])
  matches(t, status, { code: 1, stdout: new RegExp(`^  m3 +voter +unhealthy .*^  m3: ${CAUSE}`, 'ms') })
  t.match(status.stdout, containing('  m1, m2: no, m3 must catch up first\n  m3: yes\n'))
  matches(t, leave, { code: 1, stderr: new RegExp(`without this member: m3 must catch up first: ${CAUSE}`) })
  t.equal(readiness.status, 503)

  disk.release()
  await waitFor('a page without the warning', async () => (await page()) === '', polling)
  matches(t, await run('status'), { code: 0, stdout: containing('  m1, m2, m3: yes\n') })
  matches(t, await run('leave'), { code: 0 })
})

t.test('the stalled disk of a single member is named, although nobody can log in', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags: ['--bcrypt-cost=4'] })
  const [m1] = cluster.members as [ClusterMember]
  const disk = await diskOf(t, workbench, m1)
  const root = { name: 'root', password: 'pass' }
  await m1.client.call('Auth/UserAdd', root)
  await m1.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await m1.client.call('Auth/AuthEnable')
  const { token } = await m1.client.call<{ token: string }>('Auth/Authenticate', root)
  await disk.hold()
  t.notOk((await m1.client.attempt('KV/Put', { key: Buffer.from('k') }, { metadata: { token } })).ok)
  const stall = /disk stalled: a write to the log has been unfinished for \d+ s/
  const loader = observerAt(m1)
  const isShown = async () =>
    problemsOf(await loader.observe()).some(({ isCritical, advice }) => isCritical && stall.test(advice))
  await t.resolves(waitFor('the stall on the page', isShown, polling))
  const status = await quorateCommand(workbench, [
    'status',
    '--dial-timeout=10s',
    '--command-timeout=15s',
    '--user=root:pass',
    `--endpoints=${m1.endpoint}`,
  ])
  matches(t, status, { code: 1, stdout: stall })
})
