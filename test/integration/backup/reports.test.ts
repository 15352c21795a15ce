// The archiver's report on its way to the other members and to `quorate status`.
import { join } from 'node:path'
import t from 'tap'
import { REPORT_HEADER, findingsIn, reportText } from '#src/api/status/index.js'
import { containing, matches } from '#support/match.js'
import { STEADY_LEADER } from '../../support/cluster.js'
import { quorateCommand } from '../../support/quorate-command.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { PROGRAM } from './archivers.js'

const journalAt = async (url: string): Promise<unknown> => (await fetch(`${url}/quorate/journal`)).json()

t.test('a member that the archiver does not follow knows the archive, but not its path', async (t) => {
  const workbench = new Workbench(t)
  const [m1, m2] = (await workbench.startCluster({ size: 2, flags: STEADY_LEADER })).members
  const args = ['backup', 'run', `--endpoints=${m1!.endpoint}`, `--to=${join(workbench.directory(), 'private')}`]
  const archiver = workbench.spawn(process.execPath, [PROGRAM, ...args])
  await waitFor('a healthy report', async () => {
    const { backup } = findingsIn(await journalAt(m2!.clientUrl))
    return backup?.archives[0]?.reasons.length === 0 && backup.snapshotAgeSeconds !== undefined
  })
  const journal = await journalAt(m2!.clientUrl)
  t.notMatch(JSON.stringify(journal), /private/)
  t.match(archiver.stderr, containing(findingsIn(journal).backup!.archives[0]!.id))
  const status = ['status', '--dial-timeout=10s', '--command-timeout=60s', `--endpoints=${m2!.endpoint}`]
  matches(t, await quorateCommand(workbench, status), {
    code: 0,
    stdout: /^Backup\n {2}archive \w{8} has all changes until .* ago\n {2}a client was last sent a whole snapshot /m,
  })
})

t.test('a restarted archiver catches up without waiting for a long --sync-interval', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const flags = [`--endpoints=${server.endpoint}`, `--to=${workbench.directory()}`, '--sync-interval=1h']
  for (const run of ['first', 'second']) {
    await fetch(`${server.url}/v3/kv/put`, { method: 'POST', body: '{"key":"aw=="}' })
    const archiver = workbench.spawn(process.execPath, [PROGRAM, 'backup', 'run', ...flags])
    await waitFor(`the ${run} run to catch up`, async () => {
      const archive = findingsIn(await journalAt(server.url)).backup?.archives[0]
      return archive?.reasons.length === 0 && archive.lagSeconds !== undefined
    })
    t.equal((await archiver.terminate()).signal, 'SIGTERM')
    // The member forgets that report.
    await server.kill()
    if (run === 'first') await server.restart()
  }
})

t.test('with authentication only root may report, and a bad report fails no call', async (t) => {
  const { url } = await new Workbench(t).start('quorate', { flags: ['--bcrypt-cost=4'] })
  const post = (path: string, body: object, headers = {}): Promise<Response> =>
    fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers })
  for (const name of ['root', 'app']) await post('auth/user/add', { name, password: 'pass' })
  await post('auth/user/grant', { user: 'root', role: 'root' })
  await post('auth/enable', {})
  for (const [name, archive] of [
    ['app', 'aaaaaaaa'],
    ['root', '<b>'],
    ['root', 'cccccccc'],
  ] as const) {
    const { token } = (await (await post('auth/authenticate', { name, password: 'pass' })).json()) as { token: string }
    const headers = {
      Authorization: token,
      [`Grpc-Metadata-${REPORT_HEADER}`]: reportText({ archive, lagMs: 0, reasons: [] }),
    }
    t.equal((await post('cluster/member/list', {}, headers)).status, 200)
  }
  matches(t, await journalAt(url), { backup: { archives: [{ id: 'cccccccc' }] } })
})
