// The executable as a process on a host, and the code that runs before its Node.js, on both architectures.
//
// Runs: release
// Needs: bare system, qemu, readelf, etcd 3.7, etcdctl 3.7, etcdutl 3.7, openssl
import { spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { put, start, testOnAHost } from '../../integration/server/on-a-host.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { ARCHITECTURES, archivesUnderTest, ownArchitecture, unpack } from './archives.ts'
import { expectOutput } from '../../support/log-check.ts'
import { type Command } from '../../support/program.ts'

const shared = new Workbench(t)
const archives = archivesUnderTest(shared)

/** Runs its arguments as systemd's MemoryDenyWriteExecute does where the kernel has PR_SET_MDWE (Linux 6.3). */
const DENY = `import ctypes, os, sys
if ctypes.CDLL(None).prctl(65, 1, 0, 0, 0): sys.exit(2)
os.execv(sys.argv[1], sys.argv[1:])`
const missingDenial = (): string | false =>
  missing('python3') || (spawnSync('python3', ['-c', DENY, '/bin/true']).status !== 0 && 'it needs Linux 6.3')

for (const arch of ARCHITECTURES) {
  const directory = shared.directory()
  unpack(archives, arch, directory)
  const etcd = join(directory, 'etcd')
  const machine = arch === 'x64' ? 'x86_64' : 'aarch64'
  const isOwn = arch === ownArchitecture
  const program: Command = isOwn
    ? [etcd]
    : [mustFindTool(`qemu-${machine}-static`), '-L', `/usr/${machine}-linux-gnu`, etcd]

  t.test(`${arch}: NODE_OPTIONS runs no code`, async (t) => {
    const [script, mark] = [join(directory, 'my agent.cjs'), join(directory, 'ran')]
    writeFileSync(script, `require('fs').writeFileSync(${JSON.stringify(mark)}, '')`)
    const forms = [`--require "${script}"`, `-r "${script}" "--import=${script}" --inspect=127.0.0.1:0`]
    // qemu cannot execute a program again.
    if (isOwn) forms.push(`--no-warnings "--re\\quire" "${script}" --experimental_loader="${script}" --inspect-brk=0`)
    for (const NODE_OPTIONS of forms) {
      const result = spawnSync(program[0], [...program.slice(1), '--version'], {
        env: { NODE_OPTIONS },
        encoding: 'utf8',
      })
      matches(t, result, { status: 0, stdout: /^etcd Version/, stderr: /^$/ }, NODE_OPTIONS)
      t.notOk(existsSync(mark))
    }
  })

  t.test(`${arch}: nohup keeps its effect`, async (t) => {
    const member = await start(t, ['nohup', ...program])
    member.signal('SIGHUP')
    t.equal(await put(member), 200)
    matches(t, await member.terminate(), { signal: 'SIGTERM' })
  })

  if (!isOwn) continue
  testOnAHost(t, program)

  t.test('NODE_OPTIONS still raises the heap limit, beside an option that is dropped', async (t) => {
    // The lines of Node.js' report.
    expectOutput(t, /^([ {}]|$|Writing Node|Node\.js report)/)
    const NODE_OPTIONS = `-r /missing --max-old-space-size=9000 --report-on-signal --report-signal=SIGTRAP --report-filename=stdout`
    const member = await start(t, ['env', `NODE_OPTIONS=${NODE_OPTIONS}`, 'nohup', etcd])
    for (const signal of ['SIGHUP', 'SIGTRAP'] as const) member.signal(signal)
    await waitFor('the report of Node.js', () => /"memoryLimit": \d+,/.test(member.log))
    t.ok(Number(/"memoryLimit": (\d+)/.exec(member.log)![1]) >= 9000 * 2 ** 20)
    t.match(readFileSync(`/proc/${member.pid}/cmdline`, 'utf8'), containing(`${etcd}\0--name\0`))
  })

  t.test(
    'without memory that is writable and executable it serves, and warns',
    { skip: missingDenial() },
    async (t) => {
      const member = await start(t, ['python3', '-c', DENY, etcd])
      t.equal(await put(member), 200)
      t.match(member.log, /"level":"warn".*MemoryDenyWriteExecute/)
      t.notMatch((await start(t, program)).log, 'MemoryDenyWriteExecute')
    },
  )

  t.test('strip leaves it whole', async (t) => {
    const copy = join(directory, 'stripped')
    copyFileSync(etcd, copy)
    matches(t, spawnSync('strip', [copy], { encoding: 'utf8' }), { stderr: /has no sections/ })
    t.ok(readFileSync(copy).equals(readFileSync(etcd)))
  })
}
