// The archiver's report on its way to the other members and to `quorate status`.
import { join } from 'node:path'
import t from 'tap'
import { REPORT_HEADER, parseJournal, reportText } from '#src/api/status/index.ts'
import { systemClock } from '#src/host/index.ts'
import { messageOf, quoratepeer } from '#src/proto/index.ts'
import { callMemberAt } from '#src/tools/cli/common/members.ts'
import { containing, matches } from '#support/match.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { PROGRAM } from './archivers.ts'

const journalAt = async (url: string): Promise<unknown> => (await fetch(`${url}/quorate/journal`)).json()

t.test('a member that the archiver does not follow knows the archive, but not its path', async (t) => {
  const workbench = new Workbench(t)
  const [m1, m2] = (await workbench.startCluster({ size: 2, flags: STEADY_LEADER })).members
  const args = ['backup', 'run', `--endpoints=${m1!.endpoint}`, `--to=${join(workbench.directory(), 'private')}`]
  const archiver = workbench.spawn(process.execPath, [PROGRAM, ...args])
  await waitFor('a healthy report', async () => {
    const { backup } = parseJournal(await journalAt(m2!.clientUrl))
    return backup?.archives[0]?.reasons.length === 0 && backup.snapshotAgeSeconds !== undefined
  })
  const journal = await journalAt(m2!.clientUrl)
  t.notMatch(JSON.stringify(journal), /private/)
  t.match(archiver.stderr, containing(parseJournal(journal).backup!.archives[0]!.id))
  const status = ['status', '--dial-timeout=10s', '--command-timeout=60s', `--endpoints=${m2!.endpoint}`]
  matches(t, await quorateCommand(workbench, status), {
    code: 0,
    stdout: /^Backup\n {2}Last backup: .* ago\n {2}Last snapshot: .* ago$/m,
  })
})

t.test('the command in the warning about a silent archiver dismisses it, for root and at all members', async (t) => {
  const workbench = new Workbench(t)
  const { members } = await workbench.startCluster({ size: 2, flags: [...STEADY_LEADER, '--bcrypt-cost=4'] })
  const [m1, m2] = [members[0]!, members[1]!]
  // Stands in for a peer that has heard the reports, which saves the test five minutes of silence.
  const { id, clusterId } = (await journalAt(m1.clientUrl)) as { id: string; clusterId: string }
  const { id: fromId } = (await journalAt(m2.clientUrl)) as { id: string }
  const headers = { 'quorate-cluster-id': clusterId, 'quorate-from-id': fromId, 'quorate-to-id': id }
  const tell = async (archive: string, ageMs: number): Promise<void> => {
    const report = reportText({ archive, lagMs: 0, reasons: [] })
    const archives = [messageOf(quoratepeer.ArchiveNews, { report, stamp: 1, ageMs, silentMs: ageMs })]
    const { QueryService, BackupNews } = quoratepeer
    const told = await callMemberAt([m1.peerUrl], { clock: systemClock, dialTimeoutMs: HANG_MS }, HANG_MS, (peer) =>
      peer.unary(QueryService, QueryService.methods.backups, messageOf(BackupNews, { archives }), { headers }),
    )
    matches(t, told, { kind: 'ok' })
  }
  const problemsAt = async ({ clientUrl }: typeof m1) =>
    parseJournal(await journalAt(clientUrl)).problems!.filter(({ name }) => name.startsWith('backup-'))
  await tell('0123abcd', 3_600_000)
  for (const name of ['root', 'app']) await m1.client.call('Auth/UserAdd', { name, password: 'pass' })
  await m1.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await m1.client.call('Auth/AuthEnable', {})
  const { text } = await waitFor('the warning', async () => (await problemsAt(m2))[0])
  const named = /"quorate (.*)"/.exec(text)![1]!
  const run = (user: string, command: string) =>
    frequentCommand(workbench, [
      ...command.split(' '),
      ...[`--endpoints=${m1.endpoint}`, `--user=${user}:pass`, '--dial-timeout=10s', '--command-timeout=60s'],
    ])

  matches(t, await run('app', named), { code: 1, stderr: /needs a user with the role root/ })
  t.equal((await problemsAt(m1)).length, 1)
  matches(t, await run('root', named), { code: 0, stdout: 'Archive 0123abcd is dismissed\n' })
  await waitFor('the end of the warning', async () => (await problemsAt(m2)).length === 0)
  const status = await run('root', 'status')
  t.equal(status.code, 0)
  t.notMatch(status.stdout, /0123abcd|Last backup/)

  matches(t, await run('root', 'backup dismiss aaaaaaaa'), { code: 1, stderr: /knows no archive aaaaaaaa/ })
  await tell('aaaaaaaa', 0)
  matches(t, await run('root', 'backup dismiss aaaaaaaa'), { code: 1, stderr: /has reported \d+ s ago; stop it/ })
  matches(t, await run('root', 'backup dismiss /var/backup'), { stderr: /eight hexadecimal digits/ })
})

t.test('a restarted archiver catches up without waiting for a long --sync-interval', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const flags = [`--endpoints=${server.endpoint}`, `--to=${workbench.directory()}`, '--sync-interval=1h']
  for (const run of ['first', 'second']) {
    await fetch(`${server.url}/v3/kv/put`, { method: 'POST', body: '{"key":"aw=="}' })
    const archiver = workbench.spawn(process.execPath, [PROGRAM, 'backup', 'run', ...flags])
    await waitFor(`the ${run} run to catch up`, async () => {
      const archive = parseJournal(await journalAt(server.url)).backup?.archives[0]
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
