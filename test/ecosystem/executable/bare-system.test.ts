// Each executable in a bare system. The parts of the bundle that load on demand must all come from inside it.
//
// Runs: release
// Needs: bare system, qemu, readelf, etcd 3.7, etcdctl 3.7, etcdutl 3.7, openssl
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches, throws } from '#support/match.ts'
import { freeAddress } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { READY_LINE } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ARCHITECTURES, archivesUnderTest, ownArchitecture, version } from './archives.ts'
import { BareSystem } from './bare-system.ts'
import { BareMember, PATIENT, START_TIMEOUT_MS } from './member.ts'

const shared = new Workbench(t)
const archives = archivesUnderTest(shared)

for (const arch of ARCHITECTURES) {
  const system = new BareSystem(shared, archives, arch)

  t.test(`${arch}: named etcd it serves, with a status page, logins by JWT, and commands`, async (t) => {
    const bare = await BareMember.make(new Workbench(t))
    const { member, directory } = bare
    const secret = join(directory, 'secret')
    writeFileSync(secret, 'secret'.repeat(10))
    await bare.start(system, { extra: ['--enable-ui', `--auth-token=jwt,sign-method=HS256,priv-key=${secret}`] })

    const root = `/proc/${member.pid}/root`
    t.strictSame(
      readdirSync(root).filter((name) => !/^(lib|lib64|qemu)$/.test(name)),
      ['opt', 'proc', directory.split('/')[1]!].sort(),
      'it sees only the bare system',
    )
    throws(t, () => writeFileSync(`${root}/opt/file`, ''), { code: 'EROFS' })
    t.match(readFileSync(`/proc/${member.pid}/uid_map`, 'utf8'), /^ *54321 /)
    t.match(member.log, /"caller":"[^"]+\.ts:\d+"/, 'log lines name source files')
    for (const path of ['/ui', '/ui/manual/limits']) {
      t.match(await (await fetch(member.clientUrl + path)).text(), /<!doctype html>/i, path)
    }

    await bare.etcdctl('user', 'add', 'root:secret')
    await bare.etcdctl('auth', 'enable')
    const connection = [`--endpoints=${member.endpoint}`, '--user=root:secret', ...PATIENT]
    matches(t, await system.run(['put', 'key', 'value', ...connection]), { code: 0, stderr: /^$/ })
    t.equal(await bare.etcdctl('--user=root:secret', 'get', 'key'), 'key\nvalue')
    await t.rejects(bare.etcdctl('--user=root:wrong', 'get', 'key'), /authentication failed/)

    const [snapshot, mounts] = [join(directory, 'snapshot.db'), { writable: [directory] }]
    matches(t, await system.run(['snapshot', 'save', snapshot, ...connection], mounts), { code: 0 })
    matches(t, await system.run(['snapshot', 'status', snapshot], mounts), { code: 0, stdout: /, 2, / })
    await member.terminate()
    matches(t, await system.run(['verify', '--data-dir', member.dataDir], mounts), { code: 0 })
  })

  t.test(`${arch}: it reads a configuration file, and creates its own certificates`, async (t) => {
    const workbench = new Workbench(t)
    const [directory, { client, peer }] = [workbench.directory(), await freeAddress()]
    const [file, url] = [join(directory, 'etcd.yaml'), `https://127.0.0.1:${client}`]
    const lines = [`data-dir: ${directory}/data`, `listen-peer-urls: http://127.0.0.1:${peer}`]
    lines.push(`listen-client-urls: ${url}`, `advertise-client-urls: ${url}`)
    writeFileSync(file, [...lines, 'client-transport-security: { auto-tls: true }'].join('\n'))
    const [program, ...first] = system.command('etcd', { writable: [directory] })
    const child = workbench.spawn(program, [...first, '--config-file', file])
    await waitFor('the start', () => child.stderr.includes(READY_LINE) || !child.running, {
      timeoutMs: START_TIMEOUT_MS,
    })
    const args = ['--insecure-skip-tls-verify', '--dial-timeout=25s', '--command-timeout=25s', 'put', 'a', 'b']
    matches(t, await etcdctl(url, args, { version: '3.7' }), { code: 0 }, child.running ? 'put' : child.stderr)
  })
}

const system = new BareSystem(shared, archives, ownArchitecture)

t.test('each command loads', async (t) => {
  const commands = [...(await system.run(['--help'])).stdout.matchAll(/^ {2}([a-z][a-z-]+) {3,}[A-Z]/gm)]
  t.ok(commands.length >= 19)
  for (const [, name] of commands)
    matches(t, await system.run([name!, '--help']), { code: 0, stdout: containing(name!) }, name!)
  matches(t, await system.run(['version']), { code: 0, stdout: containing(version) })
})

t.test('it keeps compiled code where the unit of systemd says', async (t) => {
  const cache = shared.directory()
  for (const start of ['first', 'second']) {
    const result = await system.run(['--version'], { writable: [cache], env: { XDG_CACHE_HOME: cache } })
    matches(t, result, { code: 0, stdout: /^etcd Version/ }, start)
    t.match(readdirSync(join(cache, 'quorate')).join(), /server-\w+\.code/)
  }
})

t.test('without /proc it needs a temporary directory, and says so', async (t) => {
  matches(t, await system.run(['--version'], { withoutProc: true }), { code: 1, stderr: /Mount \/proc; set TMPDIR/ })
  for (const name of ['health', 'status'])
    matches(t, await system.run([name, '--help'], { withoutProc: true }), { code: 0 }, `but not for ${name}`)
})
