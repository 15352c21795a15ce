// Command lines and variables that users bring along from etcdctl.
import t from 'tap'
import { matches } from '#support/match.ts'
import { ProgramThread } from '../../support/own-etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { Workbench } from '../../support/workbench.ts'

const workbench = new Workbench(t)
const { endpoint } = await workbench.start('quorate')
const run = (line: string, env: Record<string, string> = {}) =>
  quorateCommand(workbench, line.split(' '), { ETCDCTL_DIAL_TIMEOUT: '20s', ETCDCTL_COMMAND_TIMEOUT: '60s', ...env })
const thread = workbench.own(new ProgramThread('quorate'))
const at = `--endpoints=${endpoint}`

t.test('flags may precede the command', async (t) => {
  for (const [line, stdout] of [
    [`${at} put get put`, /^OK\n$/],
    [`--endpoints ${endpoint} --insecure-transport get get`, /^get\nput\n$/],
    [`-w json ${at} get get`, /"count":1/],
    [`--limit=1 ${at} get get`, /^get\nput\n$/],
    [`${at} --insecure-transport snapshot save ${workbench.directory()}/a.db`, /saved/],
    [`${at} help get`, /^Gets a key/],
    [`${at} -w json version`, /^\{"version"/],
  ] as const)
    matches(t, await run(line), { code: 0, stdout }, line)
  matches(t, await run(`${at} statsu`), { code: 1, stderr: /Did you mean "quorate status"/ })
})

t.test("the value of a server's flag is no command", async (t) => {
  for (const flags of ['--name get', '-name status', '--force-new-cluster --name put', '--name=a --data-dir backup'])
    matches(t, await run(`${flags} --version`), { code: 0, stdout: /^etcd Version/ }, flags)
  matches(t, await run('--name=a get'), { code: 1, stderr: /'get' is not a valid flag|\\"get\\" is not a valid flag/ })
})

t.test("variables set only etcdctl's global flags", async (t) => {
  const env = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_PREFIX: 'true', ETCDCTL_FROM_KEY: 'true', ETCDCTL_REV: 'x' }
  await run(`${at} put ab 1`)
  matches(t, await run('del a', env), { code: 0, stdout: /^0\n$/ })
  matches(t, await run('get ab', { ...env, ETCDCTL_WRITE_OUT: 'json' }), { code: 0, stdout: /"count":1/ })
  const save = `snapshot save ${workbench.directory()}/b.db`
  matches(t, await run(save, { ...env, ETCDCTL_DATA_DIR: workbench.directory() }), { code: 0, stdout: /saved/ })
})

t.test('del deletes a range only with --range', async (t) => {
  await run(`${at} put billing 1`)
  const refusal = { code: 128, stderr: /would delete all keys from "b" up to "c": add --range/ }
  matches(t, await run(`${at} del b c`), refusal)
  matches(t, await thread.run({ args: [at, 'txn'], stdin: '\ndel b c\n\n\n' }), refusal)
  matches(t, await run(`${at} del b c --range`), { code: 0, stdout: '1\n' })
})

t.test('empty endpoints do not mean the local member', async (t) => {
  const local = {
    ETCD_LISTEN_CLIENT_URLS: `http://${endpoint}`,
    ETCDCTL_DIAL_TIMEOUT: '20s',
    ETCDCTL_COMMAND_TIMEOUT: '60s',
  }
  const attempt = (line: string, env = {}) => thread.run({ args: line.split(' '), env: { ...local, ...env } })
  const refusal = { code: 128, stderr: /^Error: --endpoints is empty/m }
  for (const command of [
    'del a',
    'member list',
    'status',
    'leave',
    'du',
    'top',
    'undelete a',
    'backup dismiss 0123abcd',
  ]) {
    matches(t, await attempt(`${command} --endpoints=`), refusal, command)
    matches(t, await attempt(command, { ETCDCTL_ENDPOINTS: '' }), refusal, `${command}, by the variable`)
  }
  matches(t, await attempt('del a --endpoints=,'), refusal)
  matches(t, await attempt('get a', { ETCDCTL_ENDPOINTS: '' }), { stderr: /^Warning: ETCDCTL_ENDPOINTS is empty/ })
  matches(t, await attempt(`get a ${at}`, { ETCDCTL_ENDPOINTS: '' }), { code: 0, stderr: '' })
  matches(t, await attempt('get a'), { code: 0 })
})

t.test('a variable with an invalid value gets a warning, and a valid U+FFFD none', async (t) => {
  const stderr = /^Warning: invalid value "yes" for ETCDCTL_DEBUG: .*; using false\n$/
  matches(t, await run(`${at} put debug 1`, { ETCDCTL_DEBUG: 'yes' }), { code: 0, stdout: 'OK\n', stderr })
  // Other systems hide whether the bytes were valid.
  if (process.platform === 'linux') matches(t, await run(`${at} put a \uFFFD`), { code: 0, stderr: /^$/ })
})

t.test('the commands for snapshot files ignore connection flags', async (t) => {
  const directory = workbench.directory()
  const flags = `${at} --cacert none --cert=none --key none --user=root`
  await run(`${at} snapshot save ${directory}/a.db`)
  matches(t, await run(`${flags} snapshot status ${directory}/a.db -w json`), { code: 0, stdout: /^\{"hash"/ })
  matches(t, await run(`snapshot restore ${directory}/a.db --data-dir ${directory}/data ${flags}`), { code: 0 })
})

t.test('variables set every flag of the commands that etcdctl lacks', async (t) => {
  await run(`${at} put gone/a 1`)
  await run(`${at} del gone/a`)
  const env = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_PREFIX: 'true', ETCDCTL_APPLY: 'true' }
  matches(t, await run('undelete gone/', env), { code: 0 })
  matches(t, await run('get gone/a', env), { code: 0, stdout: 'gone/a\n1\n' })
})

t.test("etcdctl's other commands work too", async (t) => {
  matches(t, await run(`${at} member list`), { code: 0, stdout: /^[\da-f]+, started, default, / })
  matches(t, await run(`${at} check perf --load=none`), { code: 4, stderr: /^Error: unknown load option none\n$/ })
})
